/**
 * Runs a complete node under load and faults, all derived from the seed. It checks that no acknowledged write is lost,
 * resource versions increase, watches neither miss nor repeat events, Deployments follow their strategy, and no
 * container runs twice. After the faults stop, the node must converge to the state in the API.
 */
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { type ConfigMap, configMapKind } from "../../../kinds/core/config_map.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import { throwViolation, Violation } from "../../violation.ts";
import { WorkloadClient } from "./client.ts";
import { differencesFromDesiredState } from "./convergence.ts";
import { Faults } from "./faults.ts";
import { Model } from "./model.ts";
import { PodChecker } from "./pod_checker.ts";
import { WatchChecker } from "./watch_checker.ts";

export interface WorkloadOptions {
  /** How long the load and the faults last, in virtual minutes. This does not include the wait for convergence. */
  readonly minutes: number;
  /** A hook that runs before the node starts. Tests use it to inject a bug that the checks must catch. */
  readonly prepare?: (node: SimulatedNode) => void;
}

export interface WorkloadReport {
  /** `acknowledged`, `refused` and `unknown` count the writes by outcome. */
  readonly acknowledged: number;
  readonly refused: number;
  readonly unknown: number;
  readonly reads: number;
  /** The number of attempts to start the server process. */
  readonly starts: number;
  readonly faults: Readonly<Record<string, number>>;
  /** The time from the end of the faults until convergence. */
  readonly convergedMs: number;
}

/** The time allowed for convergence. A crashing container backs off for up to five minutes. */
const convergeLimitMs = 8 * 60_000;
const fatalLogPattern = /^\S+ error (a server component stopped unexpectedly|.*this is a bug)/;

export async function runWorkload(sim: Simulation, { minutes, prepare }: WorkloadOptions): Promise<WorkloadReport> {
  const { clock, trace, random } = sim;
  const node = new SimulatedNode(sim, { images: ["nginx:1", "nginx:2"], registry: ["nginx:3"] });
  prepare?.(node);
  const model = new Model();
  const faults = new Faults(sim, node);
  const context = { node, model, clock, trace };
  const clients = ["x", "y", "z"].map((id) => new WorkloadClient(id, context, random.fork()));
  const configMapChecker = new WatchChecker(configMapKind, node, model, clock);
  const podChecker = new PodChecker(node, model, clock);
  const stopController = new AbortController();
  sim.signal.addEventListener("abort", () => stopController.abort());
  let starts = 0;

  /** Restarts the node whenever it is not running, as systemd does. */
  const supervise = async () => {
    while (!stopController.signal.aborted) {
      if (node.isRunning && node.disk.isDown) node.cutPower();
      if (!node.isRunning && !faults.isRestartBlocked) {
        try {
          starts++;
          await node.start();
        } catch (error) {
          const text = describeError(error);
          trace.note(`supervisor: ${text}`);
          if (/corrupt|damaged|checksum/i.test(text))
            throwViolation(`The node reports that its disk is corrupt: ${text}`);
          await sleep(clock, 1000);
        }
      }
      await sleep(clock, 20, stopController.signal);
    }
  };
  const work = async (): Promise<WorkloadReport> => {
    const untilMs = clock.monotonicMs() + minutes * 60_000;
    await Promise.all([faults.run(untilMs), ...clients.map((client) => client.run(untilMs))]);
    trace.note("the faults are over");
    const faultsEndedMs = clock.monotonicMs();
    await waitForConvergence(node, () => clock.monotonicMs() - faultsEndedMs > convergeLimitMs, sim);
    const convergedMs = clock.monotonicMs() - faultsEndedMs;
    trace.note(`converged after ${convergedMs} ms`);
    for (const client of clients) await client.verify();
    await checkWatchMatchesList(configMapChecker, clients, node, sim);
    const sum = (counter: keyof WorkloadClient["counts"]) =>
      clients.reduce((all, { counts }) => all + counts[counter], 0);
    return {
      acknowledged: sum("acknowledged"),
      refused: sum("refused"),
      unknown: sum("unknown"),
      reads: sum("reads"),
      starts,
      faults: Object.fromEntries([...faults.counts].sort()),
      convergedMs,
    };
  };
  const checkPeriodically = async () => {
    let linesRead = 0;
    while (!stopController.signal.aborted) {
      await sleep(clock, 200, stopController.signal);
      podChecker.check();
      for (; linesRead < trace.lines.length; linesRead++) {
        const line = trace.lines[linesRead] ?? "";
        if (fatalLogPattern.test(line)) throw new Error(`The node logged ${line}`);
      }
    }
    return new Promise<never>(() => undefined);
  };
  const runChecker = async (checker: { run(signal: AbortSignal): Promise<void> }) => {
    await checker.run(stopController.signal);
    return new Promise<never>(() => undefined);
  };
  // The background tasks never resolve, so they can win the race below only by throwing.
  const background = [supervise().then(() => new Promise<never>(() => undefined)), checkPeriodically()];
  for (const checker of [configMapChecker, ...podChecker.watchCheckers]) background.push(runChecker(checker));
  try {
    const limitMs = minutes * 60_000 + convergeLimitMs + 600_000;
    return await clock.complete(Promise.race([work(), ...background]), limitMs, "the workload");
  } finally {
    stopController.abort();
  }
}

async function waitForConvergence(
  node: SimulatedNode,
  isPastDeadline: () => boolean,
  { clock }: Simulation,
): Promise<void> {
  // Poll less and less often, because each check lists five kinds and a container's back-off can last for minutes.
  for (let intervalMs = 250; ; intervalMs = Math.min(intervalMs + 50, 5000)) {
    let differences: string[];
    try {
      differences = await differencesFromDesiredState(node);
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      differences = [`the API is not responding: ${error.message}`];
    }
    if (differences.length === 0) return;
    if (isPastDeadline())
      throw new Violation("liveness", `After ${convergeLimitMs} ms without faults:\n  ${differences.join("\n  ")}`);
    await sleep(clock, intervalMs);
  }
}

/** Checks that the watched ConfigMaps equal the listed ones, and that the watch delivered every acknowledged write. */
async function checkWatchMatchesList(
  checker: WatchChecker<ConfigMap>,
  clients: readonly WorkloadClient[],
  node: SimulatedNode,
  { clock }: Simulation,
): Promise<void> {
  await sleep(clock, 1000);
  const { items } = await node.client.list(configMapKind);
  const formatEntries = (entries: Iterable<readonly [string, string]>) => [...entries].map(String).sort().join(" ");
  const listed = formatEntries(
    items.map(({ metadata: { namespace = "", name, resourceVersion } }) => [`${namespace}/${name}`, resourceVersion]),
  );
  const watched = formatEntries(checker.versionsByName);
  if (listed !== watched) throwViolation(`ConfigMaps by list and by watch differ: ${listed} and ${watched}`);
  for (const version of clients.flatMap(({ configMapVersions }) => configMapVersions))
    if (BigInt(version) > checker.lastListVersion && !checker.eventVersionsSinceList.has(version))
      throwViolation(`No watch delivered the ConfigMap's write at version ${version}`);
}
