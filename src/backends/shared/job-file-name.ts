/** Job names as path elements, for stores whose paths cannot hold every character. */

/** The suffix also keeps "." and ".." from being special. */
const SUFFIX = ".json";

export function jobFileName(name: string): string {
  return encodeURIComponent(name) + SUFFIX;
}

/** The job names behind some path elements. Skips the elements that `jobFileName` did not produce. */
export function jobNamesOf(fileNames: readonly string[]): readonly string[] {
  return fileNames.flatMap((fileName) => {
    try {
      const name = decodeURIComponent(fileName.slice(0, -SUFFIX.length));
      return jobFileName(name) === fileName ? [name] : [];
    } catch {
      // Not valid percent-encoding, so we didn't write it.
      return [];
    }
  });
}
