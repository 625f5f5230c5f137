/** What a node offers of its logs. `real/` implements it. See DESIGN.md. */
import type { LogGap, LogLine, LogQuery, RequestGroup } from "../../wherry_api/metrics/logs.ts";

/** Whose lines a block holds. */
export interface LineOrigin extends Pick<LogLine, "app" | "service" | "pod" | "container"> {
  /** Whether `run` started the container. Absent if a version before 0.6.0 kept the lines, or the pod was gone. */
  readonly isRun?: boolean | undefined;
}

export interface ContainerOrigin extends LineOrigin {
  readonly namespace: string;
  readonly createdAtMs: number;
}

/** An app has no lines from before its creation. Without `service`, this is about all of its services. */
export interface AppStart {
  readonly app: string;
  readonly service?: string | undefined;
  readonly atUs: number;
}

/** Times that are compared or stored are whole microseconds since the epoch. */
export interface NodeQuery extends Omit<LogQuery, "sinceMs" | "untilMs" | "cursor" | "limit"> {
  readonly sinceUs: number;
  readonly untilUs: number;
  readonly limit: number;
  readonly starts: readonly AppStart[];
  readonly hidesRuns?: boolean | undefined;
}

export interface FoundLine extends LineOrigin, Pick<LogLine, "text" | "isContext" | "repeats"> {
  readonly atUs: number;
}

export interface NodePage {
  /** Oldest first. */
  readonly lines: readonly FoundLine[];
  readonly hasMore: boolean;
  readonly groups: readonly RequestGroup[];
  readonly gaps: readonly Omit<LogGap, "node">[];
  /** The end of the period that was searched. */
  readonly untilUs: number;
}

export interface NodeLogs {
  /** Starts to keep a container's log. `dockerRoot` is Docker's data root. Never throws. */
  add(id: string, origin: ContainerOrigin, dockerRoot: string): Promise<void>;
  /** Saves the log of a container that is about to be removed. Never throws. */
  save(id: string): Promise<void>;
  /** Archives what is due, until `signal` is aborted. Never throws. */
  run(signal: AbortSignal): Promise<void>;
  /** Deletes the oldest lines, to free up to this much disk space. Never throws. */
  free(bytes: number): Promise<void>;
  search(query: NodeQuery, signal: AbortSignal): Promise<NodePage>;
}
