/**
 * Gives each published file a source map, with which a stack trace names a line in src/ instead of one in a
 * bundle. That is all the maps are for, so they hold neither the sources nor exact columns.
 */
import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { decode, encode } from "@jridgewell/sourcemap-codec";

/** A plugin for rolldown. `dist` has the compiled modules and their maps. */
export function sourceMaps(dist) {
  return {
    name: "source-maps",
    load(file) {
      if (!file.startsWith(dist)) return null;
      // The build runs in a temporary folder, but in the package, src/ would be next to dist/.
      const source = join(dist, "../src", relative(dist, file).replace(/\.js$/, ".ts"));
      const { mappings } = JSON.parse(readFileSync(`${file}.map`, "utf8"));
      return {
        code: readFileSync(file, "utf8"),
        map: { version: 3, sources: [source], names: [], mappings },
      };
    },
    generateBundle(_, files) {
      for (const file of Object.values(files)) {
        if (file.fileName.endsWith(".map")) file.source = JSON.stringify(shrink(JSON.parse(file.source)));
      }
    },
  };
}

function shrink({ version, sources, mappings }) {
  return {
    version,
    sources,
    // Without an entry here, Vite and webpack's source-map-loader look for the file, and warn that it is
    // missing.
    sourcesContent: sources.map(() => ""),
    names: [],
    mappings: encode(decode(mappings).map(firstOfEachSourceLine)),
  };
}

/** `segments` map one line of a bundle, which may join several lines of the source. */
function firstOfEachSourceLine(segments) {
  const lineOf = ([, source, line] = []) => `${source}:${line}`;
  return segments
    .filter((segment, index) => index === 0 || lineOf(segment) !== lineOf(segments[index - 1]))
    .map(withoutName);
}

function withoutName(segment) {
  return segment.slice(0, 4);
}
