/** Tables that fit the terminal. */
import type { Status } from "../../diagnosis/tone.js";
import { shortened, widthOf } from "./layout.js";
import { coloursOfStdout, columnsOfStdout } from "./terminal.js";

export interface Column<Row> {
  readonly title: string;
  /** Printable text. It may only contain colours if the column has no `minWidth`. */
  readonly cell: (row: Row) => string;
  /** In a narrow terminal, cells are shortened down to this width. By default they are never shortened. */
  readonly minWidth?: number;
  /** If shortening isn't enough, the last optional column is dropped. */
  readonly isOptional?: true;
}

const GAP = "  ";
/** In a pipe, a cell that is wider than this doesn't widen its whole column. */
const MAX_PADDED_WIDTH = 60;

/**
 * A header, and one line for each row. Nothing is shortened or dropped in a pipe, where a script may need it.
 */
export function fittedTable<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): string {
  const { bold } = coloursOfStdout();
  const filled = columns.map((column): FilledColumn => {
    const cells = [column.title, ...rows.map(column.cell)];
    const width = widest(cells);
    return {
      cells,
      width,
      minWidth: Math.min(width, column.minWidth ?? width),
      isOptional: column.isOptional,
    };
  });

  const maxWidth = columnsOfStdout();
  const shown = maxWidth === undefined ? filled.map(({ cells }) => cells) : fitted(filled, maxWidth);
  const [header = "", ...lines] = aligned(shown, maxWidth ?? MAX_PADDED_WIDTH);
  return [bold(header), ...lines].join("\n");
}

/** Aligned columns without a header, however wide they are. */
export function table(rows: readonly (readonly string[])[]): string {
  const columns = (rows[0] ?? []).map((_, i) => rows.map((row) => row[i] ?? ""));
  return aligned(columns, MAX_PADDED_WIDTH).join("\n");
}

export function painted({ text, tone }: Status): string {
  const { bad, doubtful, good, active } = coloursOfStdout();
  return { bad, doubtful, good, active, neutral: String }[tone](text);
}

interface FilledColumn {
  readonly cells: readonly string[];
  readonly width: number;
  readonly minWidth: number;
  readonly isOptional: boolean | undefined;
}

/** The cells of each column that is shown. */
function fitted(all: readonly FilledColumn[], maxWidth: number): readonly (readonly string[])[] {
  const columns = [...all];
  const totalWidth = (limit: number): number =>
    columns.reduce((sum, column) => sum + GAP.length + limited(column, limit), -GAP.length);

  while (totalWidth(0) > maxWidth) {
    const optional = columns.findLastIndex(({ isOptional }) => isOptional);
    if (optional === -1) break;
    columns.splice(optional, 1);
  }

  // One limit for all columns shortens the widest ones first.
  let limit = maxWidth;
  while (limit > 0 && totalWidth(limit) > maxWidth) limit--;
  return columns.map((column) => column.cells.map((cell) => shortened(cell, limited(column, limit))));
}

function limited({ width, minWidth }: FilledColumn, limit: number): number {
  return Math.max(minWidth, Math.min(width, limit));
}

function aligned(columns: readonly (readonly string[])[], maxPaddedWidth: number): readonly string[] {
  const padded = columns.map((cells) => {
    const width = Math.min(widest(cells), maxPaddedWidth);
    return cells.map((cell) => cell + " ".repeat(Math.max(0, width - widthOf(cell))));
  });
  return (padded[0] ?? []).map((_, row) =>
    padded
      .map((cells) => cells[row])
      .join(GAP)
      .trimEnd(),
  );
}

function widest(cells: readonly string[]): number {
  return cells.reduce((width, cell) => Math.max(width, widthOf(cell)), 0);
}
