/**
 * Runs three complete servers with many workloads of all kinds. Simulated users change the workloads while faults are
 * injected. The seed determines the changes and the faults. checker.ts has the invariants. After the faults stop, the
 * cluster must converge to the state in the API.
 */
import { sleep } from "../../../env/clock.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { startThreeServers } from "../../fleet.ts";
import type { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import { Violation } from "../../violation.ts";
import { Model } from "../node/model.ts";
import { FleetChecker } from "./checker.ts";
import { fleetDifferences } from "./convergence.ts";
import { FleetFaults } from "./faults.ts";
import { LedgerWorkload } from "./ledger.ts";
import { generateWorkloadObjects, namespace } from "./objects.ts";
import { FleetUser } from "./user.ts";

export interface FleetWorkloadOptions {
  readonly workloads: number;
  /**
   * How many of the workloads are small. Small workloads are created last and start with a single pod. They do not
   * increase the number of changes that the users make.
   */
  readonly small?: number;
  /** Virtual minutes of changes and faults. The time to converge is additional. */
  readonly minutes: number;
  /** If true, users force-delete pods. This tests that the checker detects the resulting violations. */
  readonly forceDeletesPods?: boolean;
}

export interface FleetReport {
  readonly changes: number;
  readonly evictions: number;
  readonly pods: number;
  readonly faults: Readonly<Record<string, number>>;
  /** The time from the end of the faults until convergence. */
  readonly convergedMs: number;
}

/**
 * The time allowed for convergence. A node is marked as lost after 40 s, its pods are evicted after five minutes, and a
 * crashing container backs off for up to five more.
 */
const convergeLimitMs = 15 * 60_000;

export async function runFleetWorkload(sim: Simulation, options: FleetWorkloadOptions): Promise<FleetReport> {
  const { clock, trace } = sim;
  const nodes = await startThreeServers(sim);
  const [firstNode] = nodes;
  if (firstNode === undefined) throw new Error("a fleet has servers");
  const faults = new FleetFaults(sim, nodes);
  const checker = new FleetChecker(nodes, firstNode, new Model(), clock);
  const random = sim.random.fork();
  const { workloads, small: smallWorkloadCount = 0 } = options;
  const workloadSpecs = Array.from({ length: workloads }, (_, index) =>
    generateWorkloadObjects(random, index, index >= workloads - smallWorkloadCount),
  ).flat();
  const user = new FleetUser(sim, nodes, checker, options.forceDeletesPods ?? false);
  // An additional workload, which writes to a replicated volume and checks for data loss.
  const ledger = new LedgerWorkload(sim, nodes, firstNode);
  const stopController = new AbortController();
  sim.signal.addEventListener("abort", () => stopController.abort());

  const work = async (): Promise<FleetReport> => {
    await ledger.create();
    const untilMs = clock.monotonicMs() + options.minutes * 60_000;
    await Promise.all([
      faults.run(untilMs),
      user.run(workloadSpecs, 2 * (workloadSpecs.length - smallWorkloadCount), untilMs),
    ]);
    trace.note("the faults are over");
    const faultsEndedMs = clock.monotonicMs();
    await converge(sim, nodes, firstNode);
    await ledger.converge();
    const { items } = await firstNode.client.list(podKind, { namespace });
    const convergedMs = clock.monotonicMs() - faultsEndedMs;
    trace.note(`converged after ${convergedMs} ms`);
    return {
      changes: user.changes,
      evictions: user.evictions,
      pods: items.length,
      faults: Object.fromEntries([...faults.counts].sort()),
      convergedMs,
    };
  };
  const neverSettle = () => new Promise<never>(() => undefined);
  const checkPeriodically = async () => {
    while (!stopController.signal.aborted) {
      await sleep(clock, 500, stopController.signal);
      checker.check();
    }
    return neverSettle();
  };
  // The background tasks never resolve, so they can win the race below only by throwing.
  const background = [
    checkPeriodically(),
    ledger.run(stopController.signal).then(neverSettle),
    faults.supervise(stopController.signal).then(neverSettle),
  ];
  for (const each of checker.watchCheckers) background.push(each.run(stopController.signal).then(neverSettle));
  try {
    const limitMs = options.minutes * 60_000 + convergeLimitMs + 600_000;
    return await clock.complete(Promise.race([work(), ...background]), limitMs, "the fleet's workload");
  } finally {
    stopController.abort();
  }
}

async function converge({ clock }: Simulation, nodes: readonly SimulatedNode[], apiNode: SimulatedNode): Promise<void> {
  const startedMs = clock.monotonicMs();
  while (true) {
    let differences: string[];
    try {
      differences = await fleetDifferences(nodes, apiNode);
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      differences = [`the API is not responding: ${error.message}`];
    }
    if (differences.length === 0) return;
    if (clock.monotonicMs() - startedMs > convergeLimitMs)
      throw new Violation(
        "liveness",
        `After ${convergeLimitMs} ms without faults:\n  ${differences.slice(0, 20).join("\n  ")}`,
      );
    await sleep(clock, 2000);
  }
}
