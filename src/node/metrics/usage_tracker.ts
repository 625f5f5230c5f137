/**
 * The current resource usage of containers and of the node. CPU time is a counter, and its rate is computed from a
 * sample that is a few seconds old. Each container is therefore sampled at a slow interval, and on every request.
 * Everything else is read on demand.
 */
import { type Clock, nextAlignedTick } from "../../env/clock.ts";
import type { UsageHistoryReport, UsageReport, UsageTimeSeries } from "../../kinds/metrics/usage_report.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import { Cgroups } from "./cgroups.ts";
import { hostCpuMicros, hostWorkingSetBytes } from "./host_stats.ts";
import type { KernelFiles } from "./kernel_files.ts";
import { UsageHistory } from "./usage_history.ts";

export interface UsageTrackerOptions {
  readonly files: KernelFiles;
  readonly clock: Clock;
  /** Of this node's pods, sandboxes left out. */
  containers(): readonly ObservedContainer[];
}

interface Point {
  readonly atMs: number;
  readonly cpuMicros: number;
}

interface Rate {
  readonly cpuNanoCores: number;
  readonly windowMs: number;
}

const paceMs = 15_000;
/** A rate is taken over at least this time where an older point is known. */
const wantedWindowMs = 10_000;
const shortestWindowMs = 1000;
const pointsApartMs = 5000;
/** Who asks again so soon gets the same answer. */
const freshMs = 1000;
const minuteMs = 60_000;
/** No container has this id. */
const machine = "";

export class UsageTracker {
  readonly cgroups: Cgroups;
  readonly #options: UsageTrackerOptions;
  /** By container, the oldest first. */
  readonly #points = new Map<string, Point[]>();
  readonly #history = new UsageHistory();
  /** As they were at the last whole minute. */
  #minute = new Map<string, Point>();
  #last: { readonly atMs: number; readonly report: UsageReport } | undefined;

  constructor(options: UsageTrackerOptions) {
    this.#options = options;
    this.cgroups = new Cgroups(options.files, () => options.clock.monotonicMs());
  }

  /** Notes points until `signal` is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    let noted = -1;
    while (!signal.aborted) {
      this.#notePoints();
      const minute = this.#minuteNow();
      if (minute !== noted) this.#noteMinute(minute);
      noted = minute;
      await nextAlignedTick(this.#options.clock, paceMs, signal);
    }
  }

  /** Of what runs for a second at least. */
  report(): UsageReport {
    const { clock } = this.#options;
    const atMs = clock.monotonicMs();
    if (this.#last !== undefined && atMs - this.#last.atMs < freshMs) return this.#last.report;
    const pods = new Map<string, UsageReport["pods"][number]>();
    for (const container of this.#running()) {
      const used = this.cgroups.cpuAndMemory(container.id);
      const rate = used && this.#rate(container.id, used.cpuMicros, container.startedAtMs);
      if (used === undefined || rate === undefined) continue;
      const { namespace, name, uid } = container.pod;
      const { cpuNanoCores, windowMs } = rate;
      const pod = pods.get(uid) ?? { namespace, name, atMs: clock.now(), windowMs, containers: [] };
      pod.containers.push({ name: container.name, cpuNanoCores, memoryBytes: used.workingSetBytes });
      pods.set(uid, { ...pod, windowMs: Math.min(pod.windowMs, windowMs) });
    }
    const report = { ...this.#node(), pods: [...pods.values()] };
    this.#last = { atMs, report };
    return report;
  }

  /** Of the last `minutes`, 24 hours at most. */
  past(minutes: number): UsageHistoryReport {
    return this.#history.report(this.#minuteNow(), minutes);
  }

  /** The same over time, in `steps` parts. */
  course(minutes: number, steps: number, namespace: string | undefined): UsageTimeSeries {
    return this.#history.course(this.#minuteNow(), minutes, steps, namespace);
  }

  /** Deletes the history of a namespace that no longer exists. */
  forget(namespace: string): void {
    this.#history.forget(namespace);
  }

  #minuteNow(): number {
    return Math.floor(this.#options.clock.monotonicMs() / minuteMs);
  }

  #noteMinute(minute: number): void {
    const { clock, files } = this.#options;
    const atMs = clock.monotonicMs();
    const before = this.#minute;
    this.#minute = new Map();
    /** Of the whole minute; what has begun since, or this process has, is known by its last seconds. */
    const millisOf = (id: string, cpuMicros: number, startedAtMs?: number) => {
      const since = before.get(id);
      this.#minute.set(id, { atMs, cpuMicros });
      if (since !== undefined) return (cpuMicros - since.cpuMicros) / (atMs - since.atMs);
      const rate = this.#rate(id, cpuMicros, startedAtMs);
      return rate && rate.cpuNanoCores / 1e6;
    };
    const [cpuMicros = 0, memoryBytes = 0] = [hostCpuMicros(files), hostWorkingSetBytes(files)];
    const ofHost = millisOf(machine, cpuMicros);
    const node = ofHost === undefined || memoryBytes === 0 ? undefined : { cpuMillis: ofHost, memoryBytes };
    const containers = this.#running().flatMap(({ id, name: container, pod, startedAtMs }) => {
      const used = this.cgroups.cpuAndMemory(id);
      const cpuMillis = used && millisOf(id, used.cpuMicros, startedAtMs);
      if (used === undefined || cpuMillis === undefined) return [];
      const { namespace, name } = pod;
      return [{ namespace, pod: name, container, cpuMillis, memoryBytes: used.workingSetBytes }];
    });
    this.#history.note(minute, node, containers);
  }

  #node(): Pick<UsageReport, "node"> {
    const { files, clock } = this.#options;
    const cpuMicros = hostCpuMicros(files);
    const memoryBytes = hostWorkingSetBytes(files);
    if (cpuMicros === undefined || memoryBytes === undefined) return {};
    const rate = this.#rate(machine, cpuMicros);
    return rate === undefined ? {} : { node: { atMs: clock.now(), ...rate, memoryBytes } };
  }

  #running(): ObservedContainer[] {
    return this.#options.containers().filter(({ state }) => state === "running");
  }

  #notePoints(): void {
    const running = this.#running();
    const ids = new Set(running.map(({ id }) => id));
    this.cgroups.keep(ids);
    for (const id of this.#points.keys()) if (id !== machine && !ids.has(id)) this.#points.delete(id);
    for (const { id } of running) this.#note(id, this.cgroups.cpuUsageMicros(id));
    this.#note(machine, hostCpuMicros(this.#options.files));
  }

  #note(id: string, cpuMicros: number | undefined): void {
    if (cpuMicros === undefined) return;
    const atMs = this.#options.clock.monotonicMs();
    const points = this.#points.get(id) ?? [];
    const latest = points.at(-1);
    if (latest !== undefined && atMs - latest.atMs < pointsApartMs) return;
    // Of those that are old enough to take a rate from, the youngest is enough.
    const from = points.findLastIndex((point) => atMs - point.atMs >= wantedWindowMs);
    this.#points.set(id, [...points.slice(Math.max(0, from)), { atMs, cpuMicros }]);
  }

  /** Since a known point; of a container that began after all of them since its start, when it had used nothing. */
  #rate(id: string, cpuMicros: number, startedAtMs?: number): Rate | undefined {
    const { clock } = this.#options;
    const atMs = clock.monotonicMs();
    const points = this.#points.get(id) ?? [];
    const ageMs = startedAtMs === undefined ? Number.POSITIVE_INFINITY : clock.now() - startedAtMs;
    const start = ageMs < 2 * paceMs ? [{ atMs: atMs - ageMs, cpuMicros: 0 }] : [];
    const known = [...start, ...points];
    const since = known.findLast((point) => atMs - point.atMs >= wantedWindowMs) ?? known[0];
    this.#note(id, cpuMicros);
    if (since === undefined || atMs - since.atMs < shortestWindowMs) return undefined;
    const windowMs = Math.round(atMs - since.atMs);
    return { cpuNanoCores: Math.round(((cpuMicros - since.cpuMicros) * 1_000_000) / windowMs), windowMs };
  }
}
