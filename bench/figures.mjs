/** The figures in a table: medians, their spread, and ratios. */

/**
 * The median of several rounds. Its spread runs from their lower to their upper quartile. @typedef {{ median:
 * number, low: number, high: number }} Summary
 */
/** @typedef {{ ratio: number, low: number, high: number }} Ratio */
/** @typedef {string | number | null | Summary | Ratio} Cell */

/**
 * With five rounds or more, neither the best nor the worst one has any effect.
 * @param {readonly number[]} rounds
 * @returns {Summary}
 */
export function summaryOf(rounds) {
  const at = (share) => rounded(quantile(rounds, share));
  return { median: at(0.5), low: at(0.25), high: at(0.75) };
}

/**
 * Divides the figures as they are printed, so that a reader gets the same result.
 * @param {Summary} a
 * @param {Summary} b
 * @returns {Ratio}
 */
export function ratioOf(a, b) {
  return { ratio: rounded(a.median / b.median), low: rounded(a.low / b.high), high: rounded(a.high / b.low) };
}

/** @param {Cell} cell */
export function withoutSpread(cell) {
  return cell?.median ?? cell?.ratio ?? cell;
}

/** @param {Cell} cell @returns {string} */
export function cellText(cell) {
  if (cell === null) return "–";
  if (typeof cell === "string") return cell;
  if (typeof cell === "number") return cell.toLocaleString("en-US", { maximumSignificantDigits: 3 });
  if (cell.low === cell.high) return cellText(cell.low);
  return `${cellText(withoutSpread(cell))} (${cellText(cell.low)}–${cellText(cell.high)})`;
}

/** @param {readonly number[]} values */
export function median(values) {
  return quantile(values, 0.5);
}

/** @param {readonly number[]} values @param {number} share */
export function quantile(values, share) {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

/** Rounds to three significant digits, which is already more than a second run would reproduce. */
export function rounded(figure) {
  return Number(figure.toPrecision(3));
}
