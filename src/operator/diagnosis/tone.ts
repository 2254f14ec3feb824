/** How a fact is highlighted. The terminal and the dashboard each map it to a colour. */
export type Tone = "bad" | "doubtful" | "good" | "active" | "neutral";

export interface Status {
  readonly text: string;
  readonly tone: Tone;
}
