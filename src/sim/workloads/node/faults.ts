import { sleep } from "../../../env/clock.ts";
import type { RuntimeErrorCode } from "../../../node/container/runtime.ts";
import type { RuntimeOperation } from "../../devices/runtime.ts";
import type { SimulatedNode } from "../../node.ts";
import type { SeededRandom } from "../../random.ts";
import type { Simulation } from "../../simulation.ts";

interface Fault {
  readonly name: string;
  /** Starts the fault. Returns a function that clears it, or undefined if the fault is instantaneous. */
  inject(random: SeededRandom): (() => void) | undefined;
  /** The range of its duration, in milliseconds. */
  readonly durationMs: readonly [from: number, to: number];
}

/**
 * Injects random faults into the host, and then clears them. There are two groups: faults of the server's process or
 * disk, and faults of its environment (Docker, network, proxy and clock). Each group has at most one active fault.
 */
export class Faults {
  readonly #sim: Simulation;
  readonly #node: SimulatedNode;
  readonly counts = new Map<string, number>();
  /** While true, the process must not be restarted. */
  isRestartBlocked = false;

  constructor(sim: Simulation, node: SimulatedNode) {
    this.#sim = sim;
    this.#node = node;
  }

  /** Injects faults until the virtual time `untilMs`, and returns with all faults cleared. */
  async run(untilMs: number): Promise<void> {
    await Promise.all([
      this.#injectOneAtATime(untilMs, this.#processFaults()),
      this.#injectOneAtATime(untilMs, this.#environmentFaults()),
    ]);
  }

  async #injectOneAtATime(untilMs: number, faults: readonly [Fault, ...Fault[]]): Promise<void> {
    const { clock, trace } = this.#sim;
    const random = this.#sim.random.fork();
    const remainingMs = () => Math.max(0, untilMs - clock.monotonicMs());
    while (true) {
      await sleep(clock, Math.min(random.between(500, 20_000), remainingMs()));
      if (remainingMs() === 0) return;
      const fault = random.pick(faults);
      trace.note(`fault: ${fault.name}`);
      this.counts.set(fault.name, (this.counts.get(fault.name) ?? 0) + 1);
      const clearFault = fault.inject(random);
      const [from, to] = fault.durationMs;
      if (to > 0) await sleep(clock, Math.min(random.between(from, to), remainingMs()));
      if (clearFault === undefined) continue;
      clearFault();
      trace.note(`fault is over: ${fault.name}`);
    }
  }

  #downtimeFault(name: string, stop: () => void, durationMs: Fault["durationMs"]): Fault {
    return {
      name,
      durationMs,
      inject: () => {
        this.isRestartBlocked = true;
        stop();
        return () => {
          this.isRestartBlocked = false;
        };
      },
    };
  }

  #processFaults(): readonly [Fault, ...Fault[]] {
    const node = this.#node;
    const { disk } = node;
    return [
      this.#downtimeFault("kill", () => node.kill(), [0, 5000]),
      this.#downtimeFault("power cut", () => node.cutPower(), [0, 60_000]),
      {
        name: "power cut in the middle of a write",
        durationMs: [2000, 10_000],
        inject: (random) => {
          disk.cutPowerAtOperation = disk.operationCount + random.between(1, 30);
          return () => {
            disk.cutPowerAtOperation = undefined;
          };
        },
      },
      {
        name: "sync fails",
        durationMs: [1000, 5000],
        inject: () => {
          disk.failSyncs(1);
          return () => disk.failSyncs(0);
        },
      },
      {
        name: "disk full",
        durationMs: [1000, 60_000],
        inject: (random) => {
          disk.capacityBytes = disk.usedBytes() + random.between(0, 100_000);
          return () => {
            disk.capacityBytes = Number.POSITIVE_INFINITY;
          };
        },
      },
      {
        name: "slow disk",
        durationMs: [1000, 30_000],
        inject: (random) => {
          const originalSyncMs = disk.syncMs;
          disk.syncMs = [10, random.between(20, 1000)];
          return () => {
            disk.syncMs = originalSyncMs;
          };
        },
      },
    ];
  }

  #environmentFaults(): readonly [Fault, ...Fault[]] {
    const { docker, podNetwork, proxy } = this.#node;
    const { clock } = this.#sim;
    return [
      {
        name: "engine away",
        durationMs: [500, 60_000],
        inject: () => {
          docker.becomeUnavailable();
          return () => docker.becomeAvailable();
        },
      },
      {
        name: "engine restart",
        durationMs: [0, 0],
        inject: () => {
          docker.restart();
          return undefined;
        },
      },
      {
        name: "container dies",
        durationMs: [0, 0],
        inject: (random) => {
          const running = [...docker.containers.values()].filter(({ state }) => state === "running");
          const victim = running[random.below(running.length)];
          if (victim) docker.kill(victim.id, random.pick([0, 1, 137]), random.chance(0.3));
          return undefined;
        },
      },
      {
        name: "sandbox dies",
        durationMs: [0, 0],
        inject: (random) => {
          const running = [...docker.sandboxes.values()].filter(({ state }) => state === "running");
          const victim = running[random.below(running.length)];
          if (victim) docker.killSandbox(victim.id);
          return undefined;
        },
      },
      {
        name: "engine errors",
        durationMs: [1000, 20_000],
        inject: (random) => {
          const operation = random.pick<RuntimeOperation>([
            "list",
            "create",
            "start",
            "stop",
            "remove",
            "image",
            "version",
          ]);
          docker.setFailureRate(
            operation,
            0.2 + random.fraction() * 0.8,
            random.pick<RuntimeErrorCode>(["Unknown", "Timeout"]),
            random.between(0, 3000),
          );
          return () => docker.setFailureRate(operation, 0);
        },
      },
      {
        name: "slow engine",
        durationMs: [1000, 30_000],
        inject: (random) => {
          docker.setLatencyFactor(random.between(2, 50));
          return () => docker.setLatencyFactor(1);
        },
      },
      {
        name: "network errors",
        durationMs: [1000, 5000],
        inject: (random) => {
          podNetwork.remainingFailures = random.between(1, 5);
          return () => {
            podNetwork.remainingFailures = 0;
          };
        },
      },
      {
        name: "proxy away",
        durationMs: [500, 30_000],
        inject: () => {
          proxy.isUnreachable = true;
          return () => {
            proxy.isUnreachable = false;
          };
        },
      },
      {
        name: "clock jumps",
        durationMs: [0, 0],
        inject: (random) => {
          clock.jumpWallClock(random.between(-120_000, 120_000));
          return undefined;
        },
      },
    ];
  }
}
