import { type Clock, sleepUntilNextTick } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  expectsPodTraffic,
  isFailedPath,
  type PathCheck,
  pathCommand,
  pathProblems,
} from "../../wherry_api/node/pod_network.ts";
import type { PodNetwork } from "./pod_network_link.ts";

export interface PathMonitorOptions {
  readonly podNetwork: Pick<PodNetwork, "checkPaths">;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  /** Called when `problems` has changed. */
  onProblemsChanged(): void;
}

const intervalMs = { healthy: 15_000, failing: 5000 };
/** A node that has died stops being Ready within this time, so its paths are never blamed on the network. */
const reportAfterMs = 60_000;

/** Keeps checking that this node's pods reach those of the other nodes. */
export class PathMonitor {
  readonly #options: PathMonitorOptions;
  #problems: readonly string[] = [];
  fixCommand: string | undefined;

  constructor(options: PathMonitorOptions) {
    this.#options = options;
  }

  get problems(): readonly string[] {
    return this.#problems;
  }

  /** Runs until `signal` is aborted. Never throws. */
  async run(nodes: () => readonly Observed<Node>[], signal: AbortSignal): Promise<void> {
    const { podNetwork, clock, nodeName } = this.#options;
    let failures: (PathCheck & { readonly sinceMs: number })[] = [];
    for (;;) {
      await sleepUntilNextTick(clock, intervalMs[failures.length > 0 ? "failing" : "healthy"], signal);
      if (signal.aborted) return;
      const names = nodes().flatMap((node) => (expectsPodTraffic(node) ? node.metadata.name : []));
      const checks = names.length > 1 && names.includes(nodeName) ? await podNetwork.checkPaths() : [];
      const nowMs = clock.monotonicMs();
      const sinceMsOf = (name: string) => failures.find(({ node }) => node === name)?.sinceMs ?? nowMs;
      failures = checks
        .filter((check) => isFailedPath(check) && names.includes(check.node))
        .map((check) => ({ ...check, sinceMs: sinceMsOf(check.node) }));
      const lasting = failures.filter(({ sinceMs }) => nowMs - sinceMs >= reportAfterMs);
      this.fixCommand = lasting.length > 0 ? pathCommand(lasting) : undefined;
      this.#report(pathProblems(nodeName, lasting));
    }
  }

  #report(problems: readonly string[]): void {
    if (problems.join() === this.#problems.join()) return;
    for (const problem of problems)
      if (!this.#problems.includes(problem)) this.#options.log.warn("the pod network has a problem", { problem });
    this.#problems = problems;
    this.#options.onProblemsChanged();
  }
}
