/** Parses YAML, and follows its aliases and merge keys. The time grows linearly with the size of the text. */
import type * as yamlPackage from "yaml";
import type { Document, LineCounter, Node, YAMLMap } from "yaml";
import { InvalidConfigError, formatValue, type ConfigPlace } from "../core/errors/errors.js";
import { oddSpaceIn } from "./entry.js";
import { isKnownTag, mayShowTag } from "./yaml-tags.js";

export type Yaml = Omit<typeof yamlPackage, "default">;
export type YamlValue = Node | null | undefined;

export interface Pair {
  readonly name: string;
  /** Such as `backends[0].url`. */
  readonly path: string;
  readonly key: Node;
  readonly value: YamlValue;
}

interface Token {
  readonly text: string;
  readonly offset: number;
  readonly isTag: boolean;
}

const MERGE_KEY = "<<";
const WHOLE_FILE = "the file";

/** The constructor and `pairs` throw an `InvalidConfigError`. */
export class YamlDocument {
  readonly yaml: Yaml;
  readonly top: Node | null;
  readonly #file: string;
  readonly #lines: LineCounter;
  /** The parser's own `resolve` searches the whole document for each alias. */
  readonly #targets = new Map<unknown, Node>();
  readonly #aliased = new Set<unknown>();

  constructor(text: string, file: string, yaml: Yaml) {
    this.yaml = yaml;
    this.#file = file;
    this.#lines = new yaml.LineCounter();
    const document = yaml.parseDocument(text, {
      // This keeps every value a string, so a password such as 0123 or NO is not converted.
      schema: "failsafe",
      // Otherwise tags such as !!binary and !!set would still convert their values.
      resolveKnownTags: false,
      // The parser would compare each key with all others.
      uniqueKeys: false,
      lineCounter: this.#lines,
      prettyErrors: false,
      logLevel: "silent",
    });
    this.top = document.contents;

    const tokens = tokensIn(text, yaml);
    this.#rejectOddSpaces(tokens);
    const [problem] = document.errors;
    if (problem !== undefined) {
      // The parser's message is dropped, because it may quote a password.
      throw this.#invalidYaml(problem.pos[0], problem.code.toLowerCase().replaceAll("_", " "));
    }
    this.#rejectUnknownTags(document, tokens);
    this.#findTargets(document);
  }

  /** The node that an alias stands for, or else the node itself. */
  resolve(node: unknown): YamlValue {
    return this.#targets.get(node) ?? (node as YamlValue);
  }

  isAliased(node: YamlValue): boolean {
    return this.#aliased.has(node);
  }

  /**
   * A map's own pairs, and those that it merges with `<<`. Its own keys win, and then the earlier merges.
   * `parent` is the path of the map, or "" for the top level.
   */
  pairs(map: Node, parent: string): readonly Pair[] {
    const found = new Map<string, Pair>();
    // A map may be merged in many ways, and even into itself.
    const seen = new Set<Node>();
    for (let next: Node | undefined = map, pending: Node[] = []; next !== undefined; next = pending.pop()) {
      if (seen.has(next)) continue;
      seen.add(next);

      if (next !== map && this.yaml.isSeq(next)) {
        for (const item of next.items.toReversed()) pending.push(this.resolve(item) ?? next);
        continue;
      }
      const own = this.#ownPairs(next, parent);
      for (const pair of own)
        if (pair.name !== MERGE_KEY && !found.has(pair.name)) found.set(pair.name, pair);
      for (const { name, key, value } of own.toReversed()) if (name === MERGE_KEY) pending.push(value ?? key);
    }
    return [...found.values()];
  }

  placeOf(node: Node, key: string): ConfigPlace {
    return this.#placeAt(node.range?.[0] ?? 0, key);
  }

  /** The kind of a value, for messages. */
  describe(node: unknown): string {
    if (node === null || node === undefined) return "nothing";
    return this.yaml.isMap(node) ? "a map" : this.yaml.isSeq(node) ? "a list" : "a single value";
  }

  #ownPairs(map: Node, parent: string): readonly Pair[] {
    const invalidAt = (at: Node, rule: string, value: string): InvalidConfigError =>
      new InvalidConfigError(this.placeOf(at, parent || WHOLE_FILE), rule, value);
    if (!this.yaml.isMap(map)) throw invalidAt(map, "a map of keys and values", this.describe(map));

    const names = new Set<string>();
    return (map as YAMLMap<Node, Node>).items.map(({ key, value }) => {
      if (!this.yaml.isScalar(key)) throw invalidAt(key, "a map with plain keys", this.describe(key));
      // The key is not shown, because it may be the rest of an unquoted password.
      if (value === null) throw invalidAt(key, "a map of keys and values", "a key without a colon");

      const name = String(key.value);
      if (names.has(name) && name !== MERGE_KEY)
        throw invalidAt(key, "a map that has each key once", `the duplicate key ${formatValue(name)}`);
      names.add(name);
      return { name, path: parent === "" ? name : `${parent}.${name}`, key, value: this.resolve(value) };
    });
  }

  /** An alias stands for the last node before it that has its anchor. */
  #findTargets(document: Document): void {
    const anchored = new Map<string, Node>();
    this.yaml.visit(document, {
      Value: (_, node) => void (node.anchor !== undefined && anchored.set(node.anchor, node)),
      Alias: (_, alias) => {
        const target = anchored.get(alias.source);
        if (target === undefined)
          throw this.#invalidYaml(alias.range?.[0] ?? 0, "an alias without an anchor");
        this.#targets.set(alias, target);
        this.#aliased.add(target);
      },
    });
  }

  /**
   * Text from a web page or a chat often has no-break spaces. YAML takes them for letters, so they would
   * cause a baffling error, or become part of a prefix.
   */
  #rejectOddSpaces(tokens: readonly Token[]): void {
    for (const { text, offset } of tokens) {
      const odd = text === this.yaml.CST.BOM || /^["'#]/.test(text) ? undefined : oddSpaceIn(text);
      if (odd !== undefined) {
        const place = this.#placeAt(offset + odd.index, WHOLE_FILE);
        throw new InvalidConfigError(place, "written with ordinary spaces, except inside quotes", odd.name);
      }
    }
  }

  /**
   * The parser skips a tag that it doesn't know. With `prefix: !env STAGE`, all stages would share the prefix
   * "STAGE".
   */
  #rejectUnknownTags(document: Document, tokens: readonly Token[]): void {
    // A node doesn't know where its tag is, but the nodes are visited in the order of their tags.
    const tags = tokens.filter(({ isTag }) => isTag).values();
    this.yaml.visit(document, {
      Value: (_, node, ancestors) => {
        if (node.tag === undefined) return;
        const { text = node.tag, offset = 0 } = tags.next().value ?? {};
        if (isKnownTag(node, this.yaml)) return;

        const rule = "written without tags: use ${NAME} for a variable, and quote a value that starts with !";
        const isShown = mayShowTag(node, ancestors.at(-1), this.yaml);
        const found = isShown
          ? `the tag ${formatValue(text)}`
          : "a tag (not shown, since it may be a password)";
        throw new InvalidConfigError(this.#placeAt(offset, WHOLE_FILE), rule, found);
      },
    });
  }

  #invalidYaml(offset: number, problem: string): InvalidConfigError {
    const rule = "valid YAML, with quotes around values that contain special characters";
    return new InvalidConfigError(this.#placeAt(offset, WHOLE_FILE), rule, problem);
  }

  #placeAt(offset: number, key: string): ConfigPlace {
    const { line, col } = this.#lines.linePos(offset);
    return { kind: "file", file: this.#file, line: Math.max(1, line), column: Math.max(1, col), key };
  }
}

function tokensIn(source: string, { CST, Lexer }: Yaml): readonly Token[] {
  const tokens: Token[] = [];
  let offset = 0;
  let isScalar = false;
  for (const text of new Lexer().lex(source)) {
    // These tokens are only markers, and aren't part of the text.
    if (text !== CST.DOCUMENT && text !== CST.FLOW_END && text !== CST.SCALAR) {
      tokens.push({ text, offset, isTag: !isScalar && text.startsWith("!") });
      offset += text.length;
    }
    isScalar = text === CST.SCALAR;
  }
  return tokens;
}
