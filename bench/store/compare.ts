/**
 * `bun run bench store --against etcd`: alternates the same loads between both stores, with the same gRPC client,
 * mutual TLS and the same disk. Reports the medians of the rounds and of their ratios, followed by a legend.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { cpus, tmpdir } from "node:os";
import { join } from "node:path";
import { methods } from "../../src/store/etcd/protocol/services.ts";
import { Child } from "../child.ts";
import { Histogram } from "../histogram.ts";
import { cpuSeconds, hostCpuSeconds, median } from "../stats.ts";
import { type BenchCluster, type Credentials, createCredentials, startEtcd, startWherry } from "./cluster.ts";
import { deviceCounter } from "./device.ts";
import { grpcTarget, openBenchChannel } from "./grpc_target.ts";
import { fillKeys, keyOf, type OperationName } from "./load.ts";
import { LoadReport } from "./loader.ts";
import { type MemberMemory, memoryOf } from "./member_memory.ts";

export interface CompareOptions {
  readonly members: readonly number[];
  readonly clients: readonly number[];
  readonly operations: readonly OperationName[];
  readonly rounds: number;
  readonly seconds: number;
  /** The number of keys that every load operates on. */
  readonly keys: number;
  /** The duration of the unmeasured run before the first round of each load. */
  readonly warmUpSeconds: number;
  /** The wait before each memory sample, so that both runtimes can release what the previous load used. */
  readonly settleSeconds: number;
  /** The maximum number of client processes. Loads with few clients use fewer. */
  readonly processes: number;
  /** The members that the clients connect to. */
  readonly through: "all" | "leader";
  /** Whether to also measure Wherry's store without gRPC. */
  readonly inProcess: boolean;
}

/** One store's results for one round, or the medians of all rounds. */
export interface Measured {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** User and system CPU time of the member processes, per operation. */
  readonly serverMicros: number;
  /** Bytes written to the block device, per operation. */
  readonly writtenBytes: number;
  /** Cores in use. */
  readonly serverCores: number;
  readonly clientCores: number;
  /** Cores used by unrelated processes. If this is high, the results are unreliable. */
  readonly otherCores: number;
}

export interface Row {
  readonly members: number;
  readonly operation: OperationName;
  readonly clients: number;
  readonly wherry: Measured;
  readonly etcd: Measured;
  /** Wherry's throughput divided by etcd's: the median of the rounds' ratios. */
  readonly ratio: number;
  readonly p99Ratio: number;
  /** The bottleneck: "clients", "machine", "server", "others" or "". The legend in table.ts explains each. */
  readonly limit: { readonly wherry: string; readonly etcd: string };
}

/** Results of Wherry's store without gRPC. The load runs in the process of one member. */
export interface InProcessRow {
  readonly members: number;
  readonly operation: OperationName;
  readonly clients: number;
  readonly inProcess: Measured;
}

export interface Memory {
  readonly members: number;
  readonly when: string;
  readonly wherry: MemberMemory;
  readonly etcd: MemberMemory;
}

export interface Comparison {
  readonly rows: readonly Row[];
  readonly memory: readonly Memory[];
  readonly inProcess: readonly InProcessRow[];
}

export type Entry = Row | Memory | InProcessRow;

const ignoreResponse = () => ({});
/** Ten clients share a connection, as in etcd's published benchmarks (1000 clients, 100 connections). */
const clientsPerConnection = 10;
/** Compaction retains some history, as it does in Kubernetes and in Wherry. */
const keptRevisions = 10_000;
const cores = cpus().length;

export async function compareWithEtcd(options: CompareOptions, report: (entry: Entry) => void): Promise<Comparison> {
  const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), "wherry-compare-"));
  const rows: Row[] = [];
  const memory: Memory[] = [];
  const inProcess: InProcessRow[] = [];
  try {
    const credentials = await createCredentials(directory);
    for (const count of options.members) {
      const data = join(directory, String(count));
      mkdirSync(data);
      const started = await Promise.allSettled([
        startWherry(count, data, credentials),
        startEtcd(count, data, credentials),
      ]);
      const clusters = started.flatMap((start) => (start.status === "fulfilled" ? [start.value] : []));
      try {
        const [wherry, etcd] = clusters;
        const failed = started.find(({ status }) => status === "rejected");
        if (failed?.status === "rejected") throw failed.reason;
        if (wherry === undefined || etcd === undefined) throw new Error("a cluster is missing");
        const bench = new Bench(options, wherry, etcd);
        const sampleMemory = async (when: string) => {
          await Bun.sleep(options.settleSeconds * 1000);
          const sample = { members: count, when, wherry: memoryOf(wherry.pids), etcd: memoryOf(etcd.pids) };
          memory.push(sample);
          report(sample);
        };
        for (const cluster of clusters) await fill(cluster, options.keys);
        await sampleMemory(`${options.keys} keys written once`);
        for (const operation of options.operations) {
          for (const clients of options.clients) {
            const row = await bench.row(operation, clients);
            rows.push(row);
            report(row);
          }
          await sampleMemory(`after ${operation}`);
        }
        await bench.end();
      } finally {
        await Promise.all(clusters.map((cluster) => cluster.end()));
      }
      if (options.inProcess)
        for await (const row of runInProcess(options, count, join(data, "in-process"), credentials)) {
          inProcess.push(row);
          report(row);
        }
    }
    return { rows, memory, inProcess };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** One of the two stores, with its client processes. */
interface Side {
  readonly cluster: BenchCluster;
  readonly loaders: readonly Child[];
}

class Bench {
  readonly #options: CompareOptions;
  readonly #wherry: Side;
  readonly #etcd: Side;
  readonly #written: () => number;

  constructor(options: CompareOptions, wherry: BenchCluster, etcd: BenchCluster) {
    this.#options = options;
    const side = (cluster: BenchCluster): Side => ({
      cluster,
      loaders: Array.from(
        { length: options.processes },
        (_, at) => new Child(`client ${at} of ${cluster.name}`, join(import.meta.dirname, "client.ts"), {}),
      ),
    });
    this.#wherry = side(wherry);
    this.#etcd = side(etcd);
    this.#written = deviceCounter(wherry.directory);
  }

  get #sides(): readonly Side[] {
    return [this.#wherry, this.#etcd];
  }

  async row(operation: OperationName, clients: number): Promise<Row> {
    const { rounds, seconds, warmUpSeconds } = this.#options;
    const count = this.#wherry.cluster.pids.length;
    for (const side of this.#sides) {
      await this.#prepare(side, operation, clients);
      await this.#run(side, clients, warmUpSeconds);
    }
    const wherry: Measured[] = [];
    const etcd: Measured[] = [];
    for (let round = 0; round < rounds; round++)
      for (const side of round % 2 === 0 ? this.#sides : [...this.#sides].reverse()) {
        const measured = await this.#run(side, clients, seconds);
        (side === this.#wherry ? wherry : etcd).push(measured);
      }
    for (const { loaders, cluster } of this.#sides) {
      await Promise.all(loaders.map((loader) => loader.request({ type: "drop" }, ignoreResponse)));
      await compact(cluster);
    }
    const ratio = (of: (measured: Measured) => number) =>
      median(wherry.map((measured, at) => of(measured) / (etcd[at] === undefined ? Number.NaN : of(etcd[at]))));
    const [ours, theirs] = [medianOf(wherry), medianOf(etcd)];
    return {
      members: count,
      operation,
      clients,
      wherry: ours,
      etcd: theirs,
      ratio: ratio(({ perSecond }) => perSecond),
      p99Ratio: ratio(({ p99Ms }) => p99Ms),
      limit: { wherry: this.#limit(ours, clients, count), etcd: this.#limit(theirs, clients, Number.NaN) },
    };
  }

  #processesFor(clients: number): number {
    return Math.max(1, Math.min(this.#options.processes, Math.floor(clients / 8)));
  }

  async #prepare({ cluster, loaders }: Side, operation: OperationName, clients: number): Promise<void> {
    const processes = this.#processesFor(clients);
    // With fewer clients than members, use the leader. Otherwise, the result would depend on which member leads.
    const toAll = this.#options.through === "all" && clients >= cluster.endpoints.length;
    const endpoints = toAll ? cluster.endpoints : [await leaderOf(cluster)];
    const each = Math.ceil(clients / processes);
    // Open a connection to every member, if there are enough clients.
    const connections = Math.min(each, Math.max(Math.ceil(each / clientsPerConnection), endpoints.length));
    await Promise.all(
      loaders.slice(0, processes).map((loader, process) =>
        loader.request(
          {
            type: "prepare",
            target: { endpoints, tls: cluster.tls },
            operation,
            clients: each,
            connections,
            process,
            processes,
            keys: this.#options.keys,
          },
          ignoreResponse,
        ),
      ),
    );
  }

  #run({ cluster, loaders }: Side, clients: number, seconds: number): Promise<Measured> {
    return measure(cluster, loaders.slice(0, this.#processesFor(clients)), seconds, this.#written);
  }

  #limit({ serverCores, clientCores, otherCores }: Measured, clients: number, singleThreaded: number): string {
    const processes = this.#processesFor(clients);
    if (otherCores > 0.2 * cores) return "others";
    if (clientCores > 0.9 * processes) return "clients";
    if (serverCores + clientCores > 0.9 * cores) return "machine";
    if (serverCores > 0.9 * singleThreaded) return "server";
    return "";
  }

  async end(): Promise<void> {
    await Promise.all(this.#sides.flatMap(({ loaders }) => loaders.map((loader) => loader.end())));
  }
}

async function measure(
  { pids }: BenchCluster,
  loaders: readonly Child[],
  seconds: number,
  written: () => number,
): Promise<Measured> {
  const used = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const [usedBefore, hostBefore, writtenBefore, from] = [used(), hostCpuSeconds(), written(), performance.now()];
  const results = await Promise.all(
    loaders.map((loader) => loader.request({ type: "run", seconds }, (response) => LoadReport.parse(response))),
  );
  const tookSeconds = (performance.now() - from) / 1000;
  const serverSeconds = used() - usedBefore;
  const hostSeconds = hostCpuSeconds() - hostBefore;
  const writtenBytes = written() - writtenBefore;
  const times = new Histogram();
  for (const result of results) times.merge(new Histogram(result.times));
  const done = results.reduce((sum, result) => sum + result.done, 0);
  const clientSeconds = results.reduce((sum, result) => sum + result.cpuSeconds, 0);
  return {
    perSecond: results.reduce((sum, result) => sum + result.done / result.seconds, 0),
    p50Ms: times.quantile(0.5),
    p99Ms: times.quantile(0.99),
    serverMicros: (serverSeconds * 1e6) / done,
    writtenBytes: writtenBytes / done,
    serverCores: serverSeconds / tookSeconds,
    clientCores: clientSeconds / tookSeconds,
    otherCores: Math.max(0, hostSeconds - serverSeconds - clientSeconds) / tookSeconds,
  };
}

async function* runInProcess(
  options: CompareOptions,
  count: number,
  directory: string,
  credentials: Credentials,
): AsyncIterable<InProcessRow> {
  mkdirSync(directory);
  const cluster = await startWherry(count, directory, credentials);
  try {
    const [member] = cluster.members;
    if (member === undefined) throw new Error("the cluster has no members");
    await fill(cluster, options.keys);
    const written = deviceCounter(directory);
    for (const operation of options.operations)
      for (const clients of options.clients) {
        await member.request(
          { type: "prepare", operation, clients, connections: 1, process: 0, processes: 1, keys: options.keys },
          ignoreResponse,
        );
        await measure(cluster, [member], options.warmUpSeconds, written);
        const inProcess = await measure(cluster, [member], Math.min(1, options.seconds), written);
        await member.request({ type: "drop" }, ignoreResponse);
        await compact(cluster);
        yield { members: count, operation, clients, inProcess };
      }
  } finally {
    await cluster.end();
  }
}

/** Writes each key once. */
async function fill(cluster: BenchCluster, keys: number): Promise<void> {
  const target = await grpcTarget(cluster, 4);
  await fillKeys(target, keys);
  target.close();
}

function medianOf(rounds: readonly Measured[]): Measured {
  const of = (key: keyof Measured) => median(rounds.map((measured) => measured[key]));
  return {
    perSecond: of("perSecond"),
    p50Ms: of("p50Ms"),
    p99Ms: of("p99Ms"),
    serverMicros: of("serverMicros"),
    writtenBytes: of("writtenBytes"),
    serverCores: of("serverCores"),
    clientCores: of("clientCores"),
    otherCores: of("otherCores"),
  };
}

/** Compacts old revisions. It runs between measurements, for both stores. */
async function compact({ endpoints, tls }: BenchCluster): Promise<void> {
  const channel = openBenchChannel(endpoints, tls);
  try {
    const { header } = methods.range.response.decode(
      await channel.unary(methods.range.path, methods.range.request.encode({ key: keyOf(0) })),
    );
    const revision = (header?.revision ?? 0) - keptRevisions;
    if (revision > 1) await channel.unary(methods.compact.path, methods.compact.request.encode({ revision }));
  } catch (error) {
    // Wherry compacts automatically, so it may already be past this revision.
    if (!String(error).includes("compacted")) throw error;
  } finally {
    channel.close();
  }
}

async function leaderOf({ endpoints, tls }: BenchCluster): Promise<string> {
  for (const endpoint of endpoints) {
    const channel = openBenchChannel([endpoint], tls);
    try {
      const { header, leader } = methods.status.response.decode(
        await channel.unary(methods.status.path, methods.status.request.encode({})),
      );
      if (header?.memberId === leader) return endpoint;
    } finally {
      channel.close();
    }
  }
  throw new Error("the cluster has no leader");
}
