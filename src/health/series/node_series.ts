/** Records the series of one node: the requests that its proxy has counted, and its pods' usage and restarts. */
import { type Clock, sleepUntilNextTick, withinTime } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ContainerSample } from "../../node/metrics/usage_history.ts";
import { durationBucketOf, type RequestCounts } from "../../proxy/request_counts.ts";
import { composeProjectLabel, oneOffLabel, scheduledForLabel } from "../../wherry_api/deploy/compose_label.ts";
import { workloadNameOf } from "../logs/origin.ts";
import { recentMs, type SeriesSelection } from "./operations.ts";
import { addTotals, dayMs, hourMs, minuteMs, type Row, RowSums, type Totals } from "./rows.ts";
import type { SeriesFiles } from "./series_files.ts";

export interface NodeSeriesOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly files: SeriesFiles;
  /** Returns the requests since the last call. */
  readonly takeRequests: () => Promise<readonly RequestCounts[]>;
  readonly pods: () => readonly Observed<Pod>[];
}

/** How long rows without requests wait in memory. Each write costs a page and a journal commit, however small it is. */
const idleWriteIntervalMs = 5 * minuteMs;
/** Limits the memory while the disk is full. */
const maxUnwrittenRows = 20_000;
const proxyTimeoutMs = 500;
const firstSlowBucket = durationBucketOf(500);

export class NodeSeries {
  readonly #options: NodeSeriesOptions;
  readonly #startedMs: number;
  #unwritten: Row[] = [];
  #recent: Row[] = [];
  /** By the pod's UID. */
  #restartCounts: ReadonlyMap<string, number> = new Map();
  #collecting: Promise<void> | undefined;
  /** Reads and writes take turns, so that a read sees each row once, and a hung disk takes one thread. */
  #turn: Promise<unknown> = Promise.resolve();

  constructor(options: NodeSeriesOptions) {
    this.#options = options;
    this.#startedMs = options.clock.now();
  }

  /** Writes the rows until `signal` is aborted, and once more then. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, files, log } = this.#options;
    let writtenMs = clock.monotonicMs();
    let maintainedHour = 0;
    let hasFailed = false;
    // An alert about visitors' errors must outlast a restart.
    await this.#inTurn(async () => {
      for await (const rows of files.readSince(clock.now() - recentMs))
        this.#recent = this.#recent.concat(rows.filter(({ totals }) => totals.requests));
    }).catch(() => undefined);
    while (!signal.aborted) {
      await sleepUntilNextTick(clock, minuteMs, signal);
      await this.collect();
      const isDue = signal.aborted || clock.monotonicMs() - writtenMs > idleWriteIntervalMs - minuteMs / 2;
      if (!isDue && !this.#unwritten.some(({ totals }) => totals.requests)) continue;
      writtenMs = clock.monotonicMs();
      const hour = Math.floor(clock.now() / hourMs);
      try {
        await this.#inTurn(() => this.#write());
        if (hour !== maintainedHour && !signal.aborted) await this.#inTurn(() => files.maintain());
        maintainedHour = hour;
        hasFailed = false;
      } catch (error) {
        if (!hasFailed) log.warn("cannot save the apps' metrics; trying again", { error: describeError(error) });
        hasFailed = true;
      }
    }
  }

  /** Takes the pods' restarts and the proxy's counts. Counts that arrive after this has returned are kept too. */
  async collect(): Promise<void> {
    const { clock, takeRequests } = this.#options;
    this.#recordRestarts();
    const take = async () => {
      const counts = await takeRequests().catch(() => []);
      const rows = counts.map(({ namespace, app, name, atMs, ...totals }) => ({ namespace, app, name, atMs, totals }));
      this.#add(rows);
      this.#recent = this.#recent.concat(rows).filter(({ atMs }) => atMs > clock.now() - recentMs);
      this.#collecting = undefined;
    };
    this.#collecting ??= take();
    await withinTime(clock, proxyTimeoutMs, this.#collecting);
  }

  /** Records the containers' usage in the last minute. */
  recordUsage(samples: readonly ContainerSample[]): void {
    const { clock, pods } = this.#options;
    const samplesByPod = Map.groupBy(samples, ({ namespace, pod }) => `${namespace}/${pod}`);
    const sums = new RowSums(minuteMs);
    const atMs = Math.floor(clock.now());
    for (const pod of pods()) {
      const own = samplesByPod.get(`${pod.metadata.namespace}/${pod.metadata.name}`) ?? [];
      const all = own.map(({ cpuMillis, memoryBytes }) => ({ cpuMillis, memoryKib: memoryBytes / 1024 }));
      sums.add(all.map((totals) => ({ ...keyOf(pod), atMs, totals })));
    }
    this.#add(
      sums.rows.flatMap(({ totals: { cpuMillis = 0, memoryKib }, ...key }) => {
        if (!memoryKib) return [];
        const totals = { minutes: 1, cpuMillis: Math.round(cpuMillis * 10) / 10, memoryKib: Math.round(memoryKib) };
        return { ...key, totals };
      }),
    );
  }

  /** The failures of scanners are only in `scanErrors`, and not in the other two totals. */
  async recentRequests(namespace: string | undefined): Promise<Row[]> {
    await this.collect();
    return this.#recent
      .filter((row) => namespace === undefined || row.namespace === namespace)
      .map(({ totals: { requests = 0, serverErrors = 0, scanErrors = 0, durations = {} }, ...key }) => ({
        ...key,
        totals: {
          requests: requests - scanErrors,
          serverErrors: serverErrors - scanErrors,
          scanErrors,
          slowRequests: slowRequestsOf(durations),
        },
      }));
  }

  /** Returns one row for each name and step. */
  async rows(selection: SeriesSelection, signal: AbortSignal): Promise<Row[]> {
    const { namespace, app, names, fromMs, toMs, stepMs } = selection;
    const isSelected = (row: Row) =>
      row.namespace === namespace &&
      (app ?? row.app) === row.app &&
      (names?.includes(row.name) ?? true) &&
      row.atMs >= fromMs &&
      row.atMs < toMs;
    await this.collect();
    return this.#inTurn(async () => {
      const sums = new RowSums(stepMs);
      for await (const rows of this.#options.files.read(selection)) {
        signal.throwIfAborted();
        sums.add(rows.filter(isSelected));
      }
      return sums.add(this.#unwritten.filter(isSelected)).rows;
    });
  }

  /** Returns the totals of all selected names by step. Their `minutes` overlap, so the longest counts. */
  async steps(selection: SeriesSelection, signal: AbortSignal): Promise<[number, Totals][]> {
    const steps = new Map<number, Totals>();
    for (const { atMs, totals } of await this.rows(selection, signal)) {
      const step = Math.floor(atMs / selection.stepMs);
      const sum = steps.get(step) ?? {};
      const minutes = Math.max(sum.minutes ?? 0, totals.minutes ?? 0);
      steps.set(step, { ...addTotals(sum, totals), minutes });
    }
    return [...steps];
  }

  #recordRestarts(): void {
    const { clock, pods } = this.#options;
    const counts = new Map<string, number>();
    for (const pod of pods()) {
      const { uid, creationTimestamp } = pod.metadata;
      const count = restartCountOf(pod);
      counts.set(uid, count);
      // A pod that is older than this process has restarted at unknown times.
      const isOlder = Date.parse(creationTimestamp) < this.#startedMs;
      const restarts = count - (this.#restartCounts.get(uid) ?? (isOlder ? count : 0));
      if (restarts > 0) this.#add([{ ...keyOf(pod), atMs: Math.floor(clock.now()), totals: { restarts } }]);
    }
    this.#restartCounts = counts;
  }

  #add(rows: readonly Row[]): void {
    this.#unwritten = this.#unwritten.concat(rows).slice(-maxUnwrittenRows);
  }

  async #write(): Promise<void> {
    for (const rows of Map.groupBy(this.#unwritten, ({ atMs }) => Math.floor(atMs / dayMs)).values()) {
      await this.#options.files.append(rows);
      const written = new Set(rows);
      this.#unwritten = this.#unwritten.filter((row) => !written.has(row));
    }
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => undefined);
    return result;
  }
}

const slowRequestsOf = (durations: Readonly<Record<string, number>>) =>
  Object.entries(durations).reduce((sum, [bucket, count]) => sum + (Number(bucket) >= firstSlowBucket ? count : 0), 0);

export function restartCountOf({ status }: Observed<Pod>): number {
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
  return containers.reduce((sum, { restartCount = 0 }) => sum + restartCount, 0);
}

function keyOf({ metadata }: Observed<Pod>): Pick<Row, "namespace" | "app" | "name"> {
  const { namespace = "", labels } = metadata;
  const name = labels?.[scheduledForLabel] ?? labels?.[oneOffLabel] ?? workloadNameOf(metadata);
  return { namespace, app: labels?.[composeProjectLabel] ?? "", name };
}
