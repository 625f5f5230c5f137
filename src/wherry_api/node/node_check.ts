import type { PathCheck } from "./pod_network.ts";

/** A node's own checks of whether it can work with the others. */
export interface NodeCheck {
  readonly node: string;
  readonly paths: readonly PathCheck[];
  /** What the node has at the path of the backups. "present" is any file, before the first backup has finished. */
  readonly backups?: "same" | "present" | "different" | "missing" | "unreadable" | undefined;
  /** Why the node cannot store replicated volumes. */
  readonly poolProblem?: string | undefined;
  readonly lacksBtrfsProgs?: boolean | undefined;
  readonly watchdogProblem?: string | undefined;
}
