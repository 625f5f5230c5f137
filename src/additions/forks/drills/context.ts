import type { KubeletLookup } from "../../../wherry_api/node/kubelet_request_handler.ts";
import type { ForkContext } from "../context.ts";

export interface DrillContext extends ForkContext {
  readonly kubelets: KubeletLookup;
  /** Returns the destinations, as "ADDRESS:PORT", that a node has denied to a fork's pod within the last `withinMs`. */
  refusedTo(node: string, podIp: string, withinMs: number): Promise<readonly string[]>;
  /** How long an app may take to start, and how long a check command may run. */
  readonly timeoutMs: number;
  /** Gets progress and the fork's log lines. */
  print(line: string): void;
}
