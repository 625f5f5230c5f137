/** The seeds of the simulator's generated workloads: the first ones for CI, and the rest for `long`. */
import type { longParts } from "./options.ts";
import { bun, type Step, simulationEnv } from "./test_run.ts";

const simulate = [...simulationEnv, bun, "scripts/simulate.ts"];

/** A light seed starts 90 of its 100 workloads with one pod. A heavy seed takes about four times as long. */
const fleetLoads = { light: ["--small", "90", "--minutes", "0.5"], heavy: ["--small", "0", "--minutes", "2"] };

export const fleet = (load: keyof typeof fleetLoads, seeds: string): Step => ({
  name: `simulated fleet, ${load} seeds ${seeds}`,
  command: [...simulate, "--fleet", "--workloads", "100", ...fleetLoads[load], "--seeds", seeds],
});

const sequences = (kind: "volume" | "deploy" | "tenant", seeds: string): Step => ({
  name: `simulated ${kind} sequences, seeds ${seeds}`,
  command: [...simulate, `--${kind}s`, "--seeds", seeds],
});

const orders = (seeds: string): Step => ({
  name: `simulated orders, seeds ${seeds}`,
  command: [...simulate, "--orders", "--minutes", "3", "--seeds", seeds],
});

const failoverScenarios: Step = {
  name: "all failover scenarios, with a power cut at each step of a conversion",
  command: [...simulationEnv, "FAILOVER_TESTS=all", bun, "test", "./src/sim/scenarios/failover/"],
};

const shutdownScenarios: Step = {
  name: "all shutdown scenarios, with every order of the servers",
  command: [...simulationEnv, "FAILOVER_TESTS=all", bun, "test", "./src/sim/scenarios/shutdown/"],
};

const volumeRegressions = "197,244,316,416,422,604,816";

/** The quick run has the fleet's first seed. */
export const ciSeeds: readonly Step[] = [
  sequences("volume", `1..8,${volumeRegressions}`),
  sequences("deploy", "1..2"),
  sequences("tenant", "1"),
  // This seed has several failovers.
  orders("2"),
];

/** Short ranges, because `--resume` repeats an interrupted step. */
function ranges(first: number, last: number, size: number): string[] {
  const starts = Array.from({ length: Math.ceil((last - first + 1) / size) }, (_, index) => first + index * size);
  return starts.map((start) => `${start}..${Math.min(start + size - 1, last)}`);
}

export const longSeeds: Readonly<Record<(typeof longParts)[number], readonly Step[]>> = {
  "long-fleet": [fleet("heavy", "8..10"), ...ranges(1, 200, 20).map((seeds) => fleet("light", seeds))],
  "long-volumes": [
    ...ranges(9, 2000, 100).map((seeds) => sequences("volume", seeds)),
    ...["1", ...ranges(3, 100, 20)].map(orders),
  ],
  "long-deploys": [
    ...[failoverScenarios, shutdownScenarios],
    ...ranges(3, 300, 50).map((seeds) => sequences("deploy", seeds)),
    ...ranges(2, 100, 50).map((seeds) => sequences("tenant", seeds)),
  ],
};
