// Judges the histories of one phase of chaos with Porcupine, a checker that knows nothing of this project.
// It reads the files of the clients by itself, and prints a line for each lock, resource or run that misbehaved.
//
//	go run . FOLDER
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const decideIn = time.Minute
const never = math.MaxInt64 / 2e6

// A line of a client's file. Times are milliseconds of the machine's monotonic clock.
type line struct {
	Kind, Lease, Key, Token, Resource, Outcome string
	AtMs, ValidUntilMs, AnsweredMs             float64
}

// What the run itself knows of a phase.
type phase struct {
	Exclusion bool
	EndedMs   map[string]float64
	Logs      []struct {
		Resource, Key string
		Tokens        []string
	}
}

type lease struct {
	key                                             string
	token                                           int64
	attemptMs, acquiredMs, validUntilMs, believedMs float64
}

// One step of a lock or a resource.
type step struct {
	does  string
	token int64
}

type state struct {
	holder, highest int64
}

// A lock has one holder, and its tokens grow. A resource takes a write unless it has seen a higher token.
func (s state) after(next step) (bool, state) {
	switch next.does {
	case "lock":
		return s.holder == 0 && next.token > s.highest, state{holder: next.token, highest: next.token}
	case "unlock":
		return s.holder == next.token, state{highest: s.highest}
	case "lock for no time":
		return s.holder == 0 && next.token > s.highest, state{highest: next.token}
	case "write":
		return next.token >= s.highest, state{highest: next.token}
	default: // a write that was refused
		return next.token < s.highest, s
	}
}

var model = porcupine.Model{
	Init: func() interface{} { return state{} },
	Step: func(s, input, _ interface{}) (bool, interface{}) { return s.(state).after(input.(step)) },
	DescribeOperation: func(input, _ interface{}) string {
		return fmt.Sprintf("%s %d", input.(step).does, input.(step).token)
	},
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: go run . FOLDER")
	}
	folder := os.Args[1]
	var described phase
	text, err := os.ReadFile(filepath.Join(folder, "phase.json"))
	if err == nil {
		err = json.Unmarshal(text, &described)
	}
	if err != nil {
		log.Fatal(err)
	}
	histories := map[string][]porcupine.Operation{}
	add := func(object string, next step, fromMs, untilMs float64) {
		histories[object] = append(histories[object], porcupine.Operation{Input: next, Call: ns(fromMs), Return: ns(untilMs)})
	}
	leases := map[string]*lease{}
	accepted := map[string]int{}
	for client, endedMs := range described.EndedMs {
		for _, each := range read(filepath.Join(folder, client+".jsonl")) {
			if each.Kind == "attempt" {
				leases[each.Lease] = &lease{key: each.Key, attemptMs: each.AtMs, believedMs: endedMs}
			}
			of := leases[each.Lease]
			switch each.Kind {
			case "acquired":
				of.token, of.acquiredMs, of.validUntilMs = number(each.Token), each.AtMs, each.ValidUntilMs
			case "extended":
				of.validUntilMs = math.Max(of.validUntilMs, each.ValidUntilMs)
			case "signal", "releasing":
				of.believedMs = math.Min(of.believedMs, each.AtMs)
			case "write":
				object := each.Resource + " " + of.key
				switch each.Outcome {
				case "accepted":
					add(object, step{"write", of.token}, each.AtMs, each.AnsweredMs)
					accepted[fmt.Sprint(object, of.token)]++
				case "stale":
					add(object, step{"refused write", of.token}, each.AtMs, each.AnsweredMs)
				}
			}
		}
	}
	acquiredMs := map[string]float64{}
	for _, of := range leases {
		if of.token == 0 {
			continue
		}
		acquiredMs[fmt.Sprint(of.key, of.token)] = of.acquiredMs
		untilMs := math.Min(of.believedMs, of.validUntilMs)
		does := "lock"
		if !described.Exclusion || untilMs <= of.acquiredMs {
			does = "lock for no time"
		} else {
			add("lock "+of.key, step{"unlock", of.token}, untilMs, untilMs)
		}
		add("lock "+of.key, step{does, of.token}, of.attemptMs, math.Min(of.acquiredMs, untilMs))
	}
	// A client may have died, or lost its connection, before it heard that its write was done. The log has it.
	for _, of := range described.Logs {
		object := of.Resource + " " + of.Key
		for _, token := range of.Tokens {
			if accepted[object+token]--; accepted[object+token] < 0 {
				add(object, step{"write", number(token)}, acquiredMs[of.Key+token], never)
			}
		}
	}
	for object, history := range histories {
		verdict, info := porcupine.CheckOperationsVerbose(model, history, decideIn)
		if verdict == porcupine.Ok {
			continue
		}
		picture := filepath.Join(folder, strings.ReplaceAll(object, " ", "-")+".html")
		if err := porcupine.VisualizePath(model, info, picture); err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: no order explains its %d steps (%s); see %s\n", object, len(history), verdict, filepath.Base(picture))
	}
}

// A kill may truncate the last line.
func read(path string) []line {
	file, err := os.Open(path)
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	var lines []line
	for input := bufio.NewScanner(file); input.Scan(); {
		var next line
		if json.Unmarshal(input.Bytes(), &next) == nil {
			lines = append(lines, next)
		}
	}
	return lines
}

func number(text string) int64 {
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func ns(ms float64) int64 { return int64(ms * 1e6) }
