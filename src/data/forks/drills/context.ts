import type { KubeletLookup } from "../../../wherry_api/node/kubelet_request_handler.ts";
import type { ForkContext } from "../context.ts";

export interface DrillContext extends ForkContext {
  readonly kubelets: KubeletLookup;
  /** What the fork may reach (default: what the schedule's drills may). */
  readonly allowEgress?: string[] | undefined;
  /** How long an app may take to start, and how long a check command may run. */
  readonly timeoutMs: number;
  /** Gets progress and the fork's log lines. */
  print(line: string): void;
}
