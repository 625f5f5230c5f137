/**
 * The Service proxy benchmark: `bun bench/proxy/main.ts [--against haproxy,kube-proxy] [--seconds S] [--runs N]
 * [--json]`. Compares in-kernel and userspace forwarding with kube-proxy (nftables mode), HAProxy (TCP mode, one
 * thread) and no proxy, in alternating runs, and reports medians.
 * The client and the backend each have a network namespace, like two pods, and connect through a third, the node.
 * kube-proxy has a separate node. All processes share the host's CPUs, so compare ratios. Requires dist/wherry. Set
 * KUBE_PROXY if that binary is not in /opt/k8s/bin (conda-forge: kubernetes-server).
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { BenchNamespaces, builtExecutable, numberOption } from "../namespaces.ts";
import { anonymousSize, cpuSeconds, type Measurement, median, print, proportionalSetSize } from "../stats.ts";
import { backend, type LoadKind, load, serveBackend } from "./load.ts";
import { runProxy } from "./proxies.ts";
import { servicePorts, targetServices } from "./services.ts";

const [role, ...roleArgs] = process.argv.slice(2);
const self = [process.execPath, import.meta.filename];
const kubeProxy = process.env.KUBE_PROXY ?? "/opt/k8s/bin/kube-proxy";
const haproxyPorts = { reply: 18180, bulk: 18181, udp: undefined };
const manyServices = 5000;

interface Target {
  readonly name: string;
  readonly node: BenchNamespaces;
  readonly address: string;
  readonly ports: Readonly<Record<"reply" | "bulk" | "udp", number | undefined>>;
  /** The process that forwards the traffic, or 0 if the kernel does. */
  readonly pid: number;
}

const loads: readonly {
  readonly kind: LoadKind;
  readonly name: string;
  readonly port: "reply" | "bulk" | "udp";
  readonly streams: number;
  readonly unit: string;
}[] = [
  { kind: "bulk", name: "one bulk stream", port: "bulk", streams: 1, unit: "MiB/s" },
  { kind: "bulk", name: "8 bulk streams", port: "bulk", streams: 8, unit: "MiB/s" },
  { kind: "requests", name: "requests on 64 keep-alive connections", port: "reply", streams: 64, unit: "/s" },
  { kind: "connections", name: "new connections, 64 at a time", port: "reply", streams: 64, unit: "/s" },
  { kind: "udp", name: "UDP echo, 16 clients", port: "udp", streams: 16, unit: "/s" },
];

/** Creates a node that routes between a client and a backend. */
async function createNode(which: string): Promise<BenchNamespaces> {
  const node = new BenchNamespaces(which);
  const host = node.name();
  // Limit TIME_WAIT sockets, because the benchmark opens more connections than there are client ports.
  const settings = ["net.ipv4.ip_forward=1", "net.ipv4.tcp_max_tw_buckets=1000"];
  node.run(["sysctl", "-qw", ...settings]);
  for (const [pod, address] of [
    ["b", backend.address],
    ["c", "10.42.0.6"],
  ] as const) {
    const name = node.name(pod);
    node.run(["sysctl", "-qw", "net.ipv4.ip_local_port_range=20000 65000", "net.ipv4.tcp_max_tw_buckets=1000"], pod);
    node.ip("-n", host, "link", "add", `to-${pod}`, "type", "veth", "peer", "name", "eth0", "netns", name);
    node.ip("-n", host, "address", "add", "10.42.0.1/32", "dev", `to-${pod}`);
    node.ip("-n", host, "link", "set", `to-${pod}`, "up");
    node.ip("-n", host, "route", "add", address, "dev", `to-${pod}`);
    node.ip("-n", name, "address", "add", address, "dev", "eth0");
    node.ip("-n", name, "link", "set", "eth0", "up");
    node.ip("-n", name, "route", "add", "10.42.0.1", "dev", "eth0");
    node.ip("-n", name, "route", "add", "default", "via", "10.42.0.1");
  }
  // The node itself needs a default route to connect to Services.
  node.ip("-n", host, "route", "add", "default", "dev", "to-c");
  await node.start([...self, "backend"], /listening/, "b");
  return node;
}

async function main(): Promise<void> {
  const [seconds, runs] = [numberOption("--seconds", 2), numberOption("--runs", 5)];
  const json = process.argv.includes("--json");
  const at = process.argv.indexOf("--against");
  const against = at >= 0 ? (process.argv[at + 1] ?? "").split(",") : ["haproxy"];
  if (process.getuid?.() !== 0) {
    console.log("bench proxy: skipped, because network namespaces need root");
    return;
  }
  if (!existsSync(builtExecutable)) throw new Error(`Cannot find ${builtExecutable}: run ./scripts/build.sh first`);
  const withKubeProxy = against.includes("kube-proxy") && existsSync(kubeProxy);
  if (against.includes("kube-proxy") && !withKubeProxy)
    console.log(`bench proxy: skipping kube-proxy, which is not at ${kubeProxy} (conda-forge: kubernetes-server)`);
  for (const others of [0, ...(withKubeProxy ? [manyServices] : [])]) {
    const nodes: BenchNamespaces[] = [];
    try {
      const measurements: Measurement[] = [];
      const startProxy = async (name: string, command: readonly string[]) => {
        const node = await createNode(name.slice(0, 1));
        nodes.push(node);
        const rounds = others > 0 ? 10 : 0;
        const args = ["proxy", name, node.directory, String(others), String(rounds), ...command];
        const { output } = await node.start([...self, ...args], /^ready \d+$/m);
        const found = /^\{.*\}$/m.exec(output)?.[0];
        if (found !== undefined) {
          const { firstMs, changeMs, memoryBytes } = JSON.parse(found);
          const add = (what: string, value: number, unit: string) =>
            measurements.push({ name: `${what}: ${name}`, value, unit });
          add("endpoint ready to first connection", firstMs, "ms");
          add("CPU time per endpoint change", changeMs, "ms");
          add("memory (PSS)", memoryBytes / 2 ** 20, "MiB");
        }
        return { node, pid: Number(/^ready (\d+)$/m.exec(output)?.[1]) };
      };
      const wherry = await startProxy("wherry", [builtExecutable, "data-plane"]);
      const targets: Target[] = [
        { name: "Wherry, kernel", ...wherry, address: targetServices.kernel, ports: servicePorts, pid: 0 },
        { name: "Wherry, user space", ...wherry, address: targetServices.relayed, ports: servicePorts },
        { name: "no proxy", ...wherry, ...backend, pid: 0 },
      ];
      if (withKubeProxy) {
        const { node } = await startProxy("kube-proxy", [kubeProxy]);
        targets.unshift({ name: "kube-proxy", node, address: targetServices.kernel, ports: servicePorts, pid: 0 });
      }
      if (others === 0 && against.includes("haproxy")) {
        const haproxy = await startHaproxy(wherry.node);
        if (haproxy !== undefined)
          targets.unshift({
            name: "HAProxy",
            node: wherry.node,
            address: "10.42.0.1",
            ports: haproxyPorts,
            pid: haproxy,
          });
      }
      measurements.push(...measure(others === 0 ? loads : loads.slice(2), targets, runs, seconds));
      if (others === 0)
        for (const { name, pid } of targets)
          if (pid > 0)
            measurements.push({
              name: `memory after the load (PSS): ${name}`,
              value: proportionalSetSize(pid) / 2 ** 20,
              unit: "MiB",
              against: `${(anonymousSize(pid) / 2 ** 20).toFixed(1)} anonymous`,
            });
      const scaleNote = others === 0 ? "" : `, with ${others} Services with ${others * 4} endpoints`;
      print(`proxy (medians of ${runs} runs of ${seconds} s${scaleNote})`, measurements, json);
    } finally {
      for (const node of nodes) node.close();
    }
  }
}

function measure(chosen: typeof loads, targets: readonly Target[], runs: number, seconds: number): Measurement[] {
  const measurements: Measurement[] = [];
  for (const { kind, name, port, streams, unit } of chosen) {
    const results = new Map<string, { rate: number[]; p99s: number[]; cost: number[] }>();
    for (let round = 0; round < runs; round++)
      for (const { name: target, node, address, ports, pid } of targets) {
        const number = ports[port];
        if (number === undefined) continue;
        const before = pid > 0 ? cpuSeconds(pid) : 0;
        const output = node.run(
          [...self, "load", kind, address, String(number), String(streams), String(seconds)],
          "c",
        );
        const [rate = Number.NaN, p99 = Number.NaN] = output.split(" ").map(Number);
        const used = pid > 0 ? cpuSeconds(pid) - before : 0;
        const result = results.get(target) ?? { rate: [], p99s: [], cost: [] };
        results.set(target, result);
        result.rate.push(rate);
        result.p99s.push(p99);
        result.cost.push((used / (rate * (seconds + 0.2))) * 1e6);
      }
    for (const [target, { rate, p99s, cost }] of results) {
      const peer = target === "Wherry, kernel" ? "kube-proxy" : target === "Wherry, user space" ? "HAProxy" : "";
      const theirs = results.get(peer);
      const notes = [
        ...(theirs === undefined ? [] : [`${(median(rate) / median(theirs.rate)).toFixed(2)} × ${peer}`]),
        ...(kind === "bulk" ? [] : [`p99 ${median(p99s).toFixed(2)} ms`]),
        ...(median(cost) > 0 ? [`${median(cost).toFixed(1)} µs CPU per operation`] : []),
      ];
      measurements.push({ name: `${name}: ${target}`, value: median(rate), unit, against: notes.join(", ") });
    }
  }
  return measurements;
}

async function startHaproxy(node: BenchNamespaces): Promise<number | undefined> {
  const section = (name: "reply" | "bulk") => `
listen ${name}
  bind 10.42.0.1:${haproxyPorts[name]}
  server one ${backend.address}:${backend.ports[name]}
`;
  const path = join(node.directory, "haproxy.cfg");
  writeFileSync(
    path,
    `global
  nbthread 1
  maxconn 8000
defaults
  mode tcp
  timeout connect 2s
  timeout client 1m
  timeout server 1m
${section("reply")}${section("bulk")}`,
  );
  const started = await node.start(["haproxy", "-f", path, "-db", "-V"], /Available polling/).catch(() => undefined);
  if (started === undefined)
    console.log("bench proxy: skipping HAProxy, which is not installed (apt-get install haproxy)");
  // HAProxy prints nothing once it is listening, so wait for a fixed time.
  else await new Promise<void>((resolve) => realClock.schedule(500, resolve));
  return started?.pid;
}

if (role === "backend") await serveBackend();
else if (role === "load") {
  const [kind = "", address = "", port, streams, seconds] = roleArgs;
  await load(kind, address, Number(port), Number(streams), Number(seconds));
} else if (role === "proxy") {
  const [which = "", directory = "", others, rounds, ...command] = roleArgs;
  await runProxy(which, directory, Number(others), Number(rounds), command);
} else await main();
