import { type Clock, sleepUntilNextTick } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { EndpointGate } from "./endpoint_gate.ts";
import type { NetworkRepairResult, PodNetwork } from "./pod_network_link.ts";
import type { PolicyGate } from "./policy_gate.ts";

export interface NetworkRepairOptions {
  readonly podNetwork: Pick<PodNetwork, "restore">;
  readonly policies: Pick<PolicyGate, "checkAndRepair">;
  readonly endpointGate: Pick<EndpointGate, "problem">;
  readonly clock: Clock;
  readonly log: Log;
  /** Called when `problems` has changed. */
  onProblemsChanged(): void;
}

const intervalMs = 5000;

/**
 * Repairs the node's network configuration after a firewall reload, a link flap or a manual clean-up. Anything missing
 * is restored within seconds and logged once. Anything that cannot be restored is listed in `problems` until it is
 * fixed.
 */
export class NetworkRepair {
  readonly #options: NetworkRepairOptions;
  #problems: readonly string[] = [];
  #lastRestored = "";
  fixCommand: string | undefined;

  constructor(options: NetworkRepairOptions) {
    this.#options = options;
  }

  get problems(): readonly string[] {
    return this.#problems;
  }

  /** Runs until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await sleepUntilNextTick(this.#options.clock, intervalMs, signal);
      if (!signal.aborted) this.#report(await this.#repair());
    }
  }

  async #repair(): Promise<NetworkRepairResult> {
    const { podNetwork, policies, endpointGate } = this.#options;
    try {
      const network = await podNetwork.restore();
      const rules = await policies.checkAndRepair(network.rulesMayHaveChanged === true);
      const endpointProblem = endpointGate.problem?.();
      return {
        restored: [...network.restored, ...rules.restored],
        problems: [...network.problems, ...rules.problems, ...(endpointProblem === undefined ? [] : [endpointProblem])],
        fixCommand: network.fixCommand,
      };
    } catch (error) {
      return { restored: [], problems: [describeError(error)] };
    }
  }

  #report({ restored, problems, fixCommand }: NetworkRepairResult): void {
    const { log, onProblemsChanged } = this.#options;
    const text = restored.join(", ");
    // If the same parts have to be restored several times in a row, log them only the first time.
    if (text !== "" && text !== this.#lastRestored)
      log.warn("restored parts of the pod network that another process removed", { restored: text });
    this.#lastRestored = text;
    if (problems.join() === this.#problems.join()) return;
    for (const problem of problems)
      if (!this.#problems.includes(problem)) log.warn("the pod network has a problem", { problem });
    if (problems.length === 0) log.info("the pod network is healthy again");
    this.#problems = problems;
    this.fixCommand = fixCommand;
    onProblemsChanged();
  }
}
