import type { Event } from "../kinds/core/event_versions.ts";
import type { Observed } from "../kinds/kind.ts";

/** What happened in the last days, as server/history/ keeps it. */
export interface HistoryService {
  /** The latest last. */
  read(query: HistoryQuery): Promise<readonly Observed<Event>[]>;
}

export interface HistoryQuery {
  /** Absent: all. */
  readonly namespace?: string | undefined;
  readonly sinceMs: number;
  /** With what containers wrote. */
  readonly withLines: boolean;
  /** Only what this server knows: it is another one that asks. */
  readonly isOwn: boolean;
}
