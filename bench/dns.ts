/**
 * The DNS benchmark: `bun bench/dns.ts [--against coredns] [--seconds S] [--runs N] [--json]`. Alternates between
 * Wherry's DNS server and CoreDNS in a separate network namespace, and reports medians. CoreDNS has the cache and
 * plugin order of kubeadm's Corefile, so it responds from its cache, as in a cluster. The clients share the host's
 * CPUs, so compare ratios and CPU time per query. Set COREDNS if the binary is not on the PATH.
 */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { encode, type Packet, RECURSION_DESIRED } from "dns-packet";
import type { DnsService } from "../src/dns/cluster_records.ts";
import { realClock } from "../src/env/real/clock.ts";
import { proxyState } from "../src/proxy/state.test_support.ts";
import type { ProxyState } from "../src/proxy/state.ts";
import { BenchNamespaces, numberOption } from "./namespaces.ts";
import { runBenchProxy } from "./proxy_process.ts";
import { cpuSeconds, type Measurement, median, print, proportionalSetSize } from "./stats.ts";

const [role, ...roleArgs] = process.argv.slice(2);
const domain = "cluster.local";
const serverAddress = "10.43.0.10";
const coreDnsPort = 10_053;
const serviceCount = 500;
const clients = 32;

/**
 * Typical queries of pods, for both address families: Service names, names that the search path makes nonexistent, and
 * occasionally a headless Service.
 */
function buildQueries(): Uint8Array[] {
  const queries: Packet[] = [];
  for (let n = 0; n < serviceCount; n++)
    for (const type of ["A", "AAAA"] as const)
      for (const name of [
        `s${n}.default.svc`,
        `s${n}.other.svc.default.svc`,
        ...(n % 10 === 0 ? ["all.default.svc"] : []),
      ])
        queries.push({ questions: [{ type, name: `${name}.${domain}` }] });
  return queries.map((packet) => encode({ type: "query", flags: RECURSION_DESIRED, ...packet }));
}

/**
 * Opens `clients` sockets, each with one query in flight, like a resolver. Prints the responses per second and the p99
 * latency in µs.
 */
async function load(address: string, port: number, seconds: number): Promise<void> {
  const queries = buildQueries();
  let next = 0;
  let isCounting = false;
  const times: number[] = [];
  const startClient = async () => {
    let sentMs = 0;
    const send = () => {
      next = (next + 7) % queries.length;
      const query = queries[next];
      sentMs = realClock.monotonicMs();
      if (query !== undefined) socket.send(query);
    };
    const socket = await Bun.udpSocket({
      connect: { hostname: address, port },
      socket: {
        data() {
          if (isCounting) times.push(realClock.monotonicMs() - sentMs);
          send();
        },
        error() {},
      },
    });
    send();
  };
  for (let n = 0; n < clients; n++) await startClient();
  const sleep = (ms: number) => new Promise<void>((resolve) => realClock.schedule(ms, resolve));
  await sleep(300);
  isCounting = true;
  const from = realClock.monotonicMs();
  await sleep(seconds * 1000);
  const perSecond = (times.length * 1000) / (realClock.monotonicMs() - from);
  times.sort((a, b) => a - b);
  console.log(`${perSecond} ${(times[Math.floor(times.length * 0.99)] ?? Number.NaN) * 1000}`);
  process.exit(0);
}

const addressOf = (n: number) => `10.43.${1 + Math.floor(n / 200)}.${1 + (n % 200)}`;
const podAddresses = Array.from({ length: 10 }, (_, n) => `10.42.0.${n + 2}`);

function wherryState(): ProxyState {
  const ports = [{ name: "http", protocol: "tcp", port: 80 }];
  const services: DnsService[] = Array.from({ length: serviceCount }, (_, n) => ({
    namespace: "default",
    name: `s${n}`,
    addresses: [addressOf(n)],
    ports,
    endpoints: [{ ports, members: [{ address: podAddresses[n % 10] ?? "" }] }],
  }));
  const members = podAddresses.map((address) => ({ address }));
  services.push({ namespace: "default", name: "all", ports, endpoints: [{ ports, members }] });
  return proxyState({ names: { domain, addresses: [serverAddress], namespaces: ["default"], services } });
}

function coreDnsFiles(directory: string): string {
  const records = [
    ...Array.from({ length: serviceCount }, (_, n) => `s${n}.default.svc 5 IN A ${addressOf(n)}`),
    ...podAddresses.map((address) => `all.default.svc 5 IN A ${address}`),
  ];
  const soa = `@ 5 IN SOA ns.dns hostmaster 1 7200 1800 86400 5`;
  writeFileSync(join(directory, "zone"), [`$ORIGIN ${domain}.`, soa, ...records, ""].join("\n"));
  const path = join(directory, "Corefile");
  writeFileSync(
    path,
    `.:${coreDnsPort} {\n  errors\n  cache 30\n  loadbalance\n  file ${join(directory, "zone")} ${domain}\n}\n`,
  );
  return path;
}

async function main(): Promise<void> {
  const seconds = numberOption("--seconds", 2);
  const runs = numberOption("--runs", 5);
  const json = process.argv.includes("--json");
  if (process.getuid?.() !== 0) {
    console.log("bench dns: skipped, because network namespaces need root");
    return;
  }
  const coreDns = process.env.COREDNS ?? "coredns";
  const hasCoreDns = spawnSync(coreDns, ["-version"]).status === 0;
  if (!hasCoreDns)
    console.log("bench dns: skipping CoreDNS, which is not on the PATH or at $COREDNS (conda-forge has it)");

  const namespaces = new BenchNamespaces();
  const { directory } = namespaces;
  try {
    const self = [process.execPath, import.meta.filename];
    writeFileSync(join(directory, "state.json"), JSON.stringify(wherryState()));
    const wherry = await namespaces.start([...self, "server", directory], /proxy started/);
    const targets = [{ name: "Wherry", address: serverAddress, port: 53, pid: wherry.pid }];
    if (hasCoreDns) {
      const peer = await namespaces.start([coreDns, "-conf", coreDnsFiles(directory)], /CoreDNS-/);
      targets.unshift({ name: "CoreDNS", address: "127.0.0.1", port: coreDnsPort, pid: peer.pid });
    }
    const results = new Map(targets.map(({ name }) => [name, { rate: [], p99s: [], cost: [] } as Results]));
    for (let round = 0; round < runs; round++)
      for (const { name, address, port, pid } of targets) {
        const before = cpuSeconds(pid);
        const args = ["load", address, String(port), String(seconds)];
        const output = namespaces.run([...self, ...args]);
        const [rate = Number.NaN, p99 = Number.NaN] = output.split(" ").map(Number);
        if (!(rate > 0)) throw new Error(`load on ${name}: ${output}`);
        const result = results.get(name);
        result?.rate.push(rate);
        result?.p99s.push(p99);
        result?.cost.push(((cpuSeconds(pid) - before) / (rate * (seconds + 0.3))) * 1e6);
      }
    const measurements: Measurement[] = [];
    const peer = results.get("CoreDNS");
    const ratioToCoreDns = (ours: number, theirs: number | undefined) =>
      theirs === undefined ? {} : { against: `${(ours / theirs).toFixed(2)} × CoreDNS` };
    for (const { name, pid } of targets) {
      const { rate = [], p99s = [], cost = [] } = results.get(name) ?? {};
      const add = (what: string, key: keyof Results, value: number, unit: string) =>
        measurements.push({
          name: `${what}: ${name}`,
          value,
          unit,
          ...(name === "CoreDNS" ? {} : ratioToCoreDns(value, peer && median(peer[key]))),
        });
      add("responses", "rate", median(rate), "/s");
      add("99th percentile", "p99s", median(p99s), "µs");
      add("CPU time per query", "cost", median(cost), "µs");
      measurements.push({
        name: `memory after the load (PSS): ${name}`,
        value: proportionalSetSize(pid) / 2 ** 20,
        unit: "MiB",
      });
    }
    print(`dns (${clients} clients, medians of ${runs} runs of ${seconds} s)`, measurements, json);
  } finally {
    namespaces.close();
  }
}

interface Results {
  readonly rate: number[];
  readonly p99s: number[];
  readonly cost: number[];
}

if (role === "load") await load(roleArgs[0] ?? "", Number(roleArgs[1]), Number(roleArgs[2]));
else if (role === "server") await runBenchProxy(roleArgs[0]);
else await main();
