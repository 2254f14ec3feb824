// Drives the Go client for serve-clients.test.ts, which describes the commands.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"

	"example.com/driver/quorumlock"
)

var errJob = errors.New("disk full: café")

func check(lock *quorumlock.Lock) string {
	if errors.Is(lock.Check(), quorumlock.ErrLost) {
		return "lost"
	}
	return "valid"
}

func main() {
	quorumlock.Address = os.Args[1]
	query := url.Values{"key": {os.Args[2]}}
	for _, pair := range os.Args[3:] {
		name, value, _ := strings.Cut(pair, "=")
		query.Set(name, value)
	}

	var held *quorumlock.Lock
	ctx, cancel := context.WithCancel(context.Background())
	err := quorumlock.With(ctx, query, func(lock *quorumlock.Lock) error {
		cancel() // The job goes on, so the lock must too.
		held = lock
		fmt.Println("locked", lock.Token)
		for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
			switch commands.Text() {
			case "succeed":
				return nil
			case "fail":
				return errJob
			case "check":
				fmt.Println(check(lock))
			case "start-child":
				child := exec.Command("sleep", "60")
				child.Start()
				fmt.Println(child.Process.Pid)
			case "run-child":
				child := exec.Command("true")
				child.Run()
				fmt.Println("child exited with", child.ProcessState.ExitCode())
			}
		}
		return errJob
	})

	if err == nil {
		fmt.Println("succeeded, then", check(held))
	}
	for kind, result := range map[error]string{
		quorumlock.ErrHeld: "held", quorumlock.ErrUnavailable: "unavailable",
		quorumlock.ErrInvalid: "invalid", quorumlock.ErrLost: "lost", errJob: "failed",
	} {
		if errors.Is(err, kind) {
			fmt.Println(result)
		}
	}
}
