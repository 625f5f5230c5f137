import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";

/**
 * Injects faults into one server at a time, so that quorum is never lost. Restarts stopped servers, as systemd does.
 */
export class FleetFaults {
  readonly counts = new Map<string, number>();
  readonly #sim: Simulation;
  readonly #nodes: readonly SimulatedNode[];
  readonly #nodesKeptDown = new Set<SimulatedNode>();

  constructor(sim: Simulation, nodes: readonly SimulatedNode[]) {
    this.#sim = sim;
    this.#nodes = nodes;
  }

  /** Injects faults until the virtual time `untilMs`, and returns with all faults cleared. */
  async run(untilMs: number): Promise<void> {
    const { clock, trace } = this.#sim;
    const random = this.#sim.random.fork();
    while (true) {
      await sleep(clock, Math.min(random.between(1000, 20_000), Math.max(0, untilMs - clock.monotonicMs())));
      if (clock.monotonicMs() >= untilMs) return;
      const node = this.#nodes[random.below(this.#nodes.length)];
      if (node === undefined) continue;
      const otherNames = this.#nodes.filter((other) => other !== node).map(({ name }) => name);
      const { network } = node.sharedNetwork;
      const running = [...node.docker.containers.values()].filter(({ state }) => state === "running");
      const faults: readonly [string, ...string[]] = ["process killed", "power lost", "cut off", "containers die"];
      const fault = random.pick(faults);
      trace.note(`fault: ${node.name}: ${fault}`);
      this.counts.set(fault, (this.counts.get(fault) ?? 0) + 1);
      const durationMs = Math.min(random.between(500, 90_000), untilMs - clock.monotonicMs());
      switch (fault) {
        case "process killed":
        case "power lost":
          this.#nodesKeptDown.add(node);
          if (fault === "power lost") {
            node.cutPower();
            node.docker.restart();
            // A power loss also restarts the guard, a process that freezes pods when the node's lease on their
            // replicated volumes expires.
            node.guard.reboot();
          } else node.kill();
          await sleep(clock, durationMs);
          this.#nodesKeptDown.delete(node);
          break;
        case "cut off":
          network.partition([node.name], otherNames);
          await sleep(clock, durationMs);
          network.heal();
          break;
        default:
          for (const { id } of running) if (random.chance(0.2)) node.docker.kill(id, random.pick([0, 1, 137]));
      }
    }
  }

  /** Restarts each stopped server, unless a fault is keeping it down, until `signal` is aborted. */
  async supervise(signal: AbortSignal): Promise<void> {
    const { clock, trace } = this.#sim;
    const keepRunning = async (node: SimulatedNode) => {
      while (!signal.aborted) {
        if (!node.isRunning && !this.#nodesKeptDown.has(node))
          await node.start().catch((error) => trace.note(`supervisor: ${describeError(error)}`));
        await sleep(clock, 200, signal);
      }
    };
    await Promise.all(this.#nodes.map(keepRunning));
  }
}
