/**
 * The ingress benchmark: `bun bench/ingress/main.ts [--against haproxy,nginx] [--seconds S] [--runs N] [--json]`.
 * h2load (Debian: nghttp2-client) sends requests over TLS to each proxy in turn, and medians are reported. Every proxy
 * has one thread and the same backend. All processes share the host's CPUs, so compare ratios and CPU time per request.
 * `--executables OLD,NEW --against none` compares two builds of Wherry instead of the source, and needs root.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { realClock } from "../../src/env/real/clock.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { createSelfSigned } from "../../src/protocols/tls/self_signed.ts";
import { connectControl } from "../../src/proxy/dataplane/control/client.ts";
import { ProxyDirectory } from "../../src/proxy/dataplane/directory.ts";
import { proxyState } from "../../src/proxy/state.test_support.ts";
import type { ProxyState } from "../../src/proxy/state.ts";
import { eventually } from "../../test/e2e/support/command.ts";
import { runBenchProxy } from "../proxy_process.ts";
import { cpuSeconds, type Measurement, median, print, proportionalSetSize } from "../stats.ts";
import { baselines } from "./baselines.ts";

const host = "shop.example";
const page = "x".repeat(1024);
const response = `HTTP/1.1 200 OK\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\nContent-Type: text/html; charset=utf-8\r\nContent-Length: ${page.length}\r\nETag: "5f3"\r\n\r\n${page}`;

/** A minimal backend that responds to every request with the same kilobyte. */
function backend(port: number): void {
  const reply = Buffer.from(response);
  Bun.listen({
    hostname: "127.0.0.1",
    port,
    socket: {
      data(socket, chunk) {
        for (let at = chunk.indexOf("\r\n\r\n"); at >= 0; at = chunk.indexOf("\r\n\r\n", at + 4)) socket.write(reply);
      },
    },
  });
}

interface Load {
  readonly name: string;
  readonly options: readonly string[];
  /** The total number of requests. If unset, the load runs for a fixed duration. */
  readonly requests?: number;
}

const loads: readonly Load[] = [
  { name: "HTTP/1.1, 64 connections", options: ["--h1", "-c64"] },
  { name: "HTTP/2, 16 connections with 16 streams each", options: ["-c16", "-m16"] },
  {
    name: "new connections, 64 at a time",
    options: ["--h1", "-c2000", "--rate=64", "--rate-period=10ms"],
    requests: 2000,
  },
];

interface Outcome {
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly cpuUs: number;
}

function measure(load: Load, port: number, pid: number, seconds: number, directory: string): Outcome {
  const logPath = join(directory, "requests.log");
  rmSync(logPath, { force: true });
  const amount = load.requests === undefined ? ["-D", String(seconds)] : ["-n", String(load.requests)];
  const before = cpuSeconds(pid);
  const { stdout, stderr } = spawnSync(
    "h2load",
    [
      ...load.options,
      ...amount,
      `--log-file=${logPath}`,
      `--connect-to=127.0.0.1:${port}`,
      `https://${host}/products?page=2`,
    ],
    { encoding: "utf8", maxBuffer: 1 << 26, timeout: (seconds + 60) * 1000 },
  );
  const used = cpuSeconds(pid) - before;
  const done = Number(/requests: \d+ total, \d+ started, \d+ done, (\d+) succeeded/.exec(stdout)?.[1]);
  const failed = Number(/(\d+) failed/.exec(stdout)?.[1]);
  if (!(done > 0) || failed > 0) throw new Error(`h2load on port ${port}: ${stdout}${stderr}`);
  const took = Number(/finished in ([\d.]+)(m?s)/.exec(stdout)?.[1]) / (/finished in [\d.]+ms/.test(stdout) ? 1000 : 1);
  const times = readFileSync(logPath, "utf8")
    .trim()
    .split("\n")
    .map((line) => Number(line.split("\t")[2]))
    .sort((a, b) => a - b);
  return {
    perSecond: done / took,
    p99Ms: (times[Math.floor(times.length * 0.99)] ?? 0) / 1000,
    cpuUs: (used / done) * 1e6,
  };
}

function stateFor(port: number, backendPort: number, pair: { certificate: string; key: string }): ProxyState {
  const backends = [
    { key: "default/shop:80", weight: 1, endpoints: [{ address: "127.0.0.1", port: backendPort }], protocol: "http" },
  ] as const;
  const path = { type: "prefix", value: "/" } as const;
  return proxyState({
    http: {
      listeners: [
        { port, tls: true, hosts: [{ name: host, routes: [{ key: "ingress/default/shop/0", path, backends }] }] },
      ],
      certificates: [{ hosts: [host], ...pair }],
    },
  });
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      against: { type: "string", default: "haproxy" },
      seconds: { type: "string", default: "5" },
      runs: { type: "string", default: "3" },
      json: { type: "boolean", default: false },
      executables: { type: "string" },
      only: { type: "string", default: "" },
    },
  });
  if (spawnSync("h2load", ["--version"]).status !== 0) {
    console.log("bench ingress: skipped, because h2load is missing (apt-get install nghttp2-client)");
    return;
  }
  if (values.executables !== undefined && process.env.WHERRY_BENCH_ISOLATED === undefined) {
    // An executable's proxy changes the routes and the firewall, so it gets a network namespace.
    const script = 'ip link set lo up && WHERRY_BENCH_ISOLATED=1 exec "$@"';
    process.exit(
      spawnSync("unshare", ["--net", "sh", "-c", script, "sh", ...process.argv], { stdio: "inherit" }).status ?? 1,
    );
  }
  const directory = mkdtempSync(join(tmpdir(), "wherry-bench-"));
  const children: ChildProcess[] = [];
  const start = (command: string, args: readonly string[]): ChildProcess => {
    const child = spawn(command, args, { stdio: ["ignore", "inherit", "inherit"] });
    children.push(child);
    return child;
  };
  const backendPort = await freePort();
  const pair = createSelfSigned(host, realClock.now());
  const self = [process.execPath, import.meta.filename] as const;
  const proxies = (
    values.executables?.split(",").map((name) => ({ name, program: name, args: ["data-plane", "--directory"] })) ?? [
      { name: "Wherry", program: self[0], args: [self[1], "proxy"] },
    ]
  ).map((proxy, index) => ({ ...proxy, files: new ProxyDirectory(join(directory, `wherry${index}`)) }));
  try {
    start(self[0], [self[1], "backend", String(backendPort)]);
    const targets: { name: string; port: number; pid: number }[] = [];
    for (const peer of baselines.filter(({ program }) => values.against.split(",").includes(program))) {
      if (spawnSync(peer.program, ["-v"]).status !== 0) {
        console.log(`bench ingress: skipping ${peer.name}, which is not installed (apt-get install ${peer.program})`);
        continue;
      }
      const setup = { directory: join(directory, peer.program), port: await freePort(), backendPort };
      mkdirSync(setup.directory);
      writeFileSync(join(setup.directory, "tls.crt"), pair.certificate);
      writeFileSync(join(setup.directory, "tls.key"), pair.key);
      writeFileSync(join(setup.directory, "tls.pem"), pair.certificate + pair.key);
      const configPath = join(setup.directory, "config");
      writeFileSync(configPath, peer.config(setup));
      const child = start(peer.program, peer.command(configPath, setup));
      targets.push({ name: peer.name, port: setup.port, pid: child.pid ?? 0 });
    }
    for (const { name, program, args, files } of proxies) {
      const { pid = 0 } = start(program, [...args, files.path]);
      const control = await eventually(`the proxy of ${name}`, () => connectControl(files.socketPath, realClock));
      const port = await freePort();
      // Each proxy has an nftables table for its Service CIDR.
      const serviceCidr = `10.${100 + targets.length}.0.0/16`;
      await control.request({ type: "apply", state: { ...stateFor(port, backendPort, pair), serviceCidr } });
      control.close();
      targets.push({ name, port, pid });
    }
    await new Promise<void>((resolve) => realClock.schedule(500, resolve));

    const measurements: Measurement[] = [];
    for (const load of loads.filter(({ name }) => name.includes(values.only))) {
      const outcomes = new Map<string, Outcome[]>(targets.map(({ name }) => [name, []]));
      // A warm-up run, so that the JIT has compiled the hot code.
      for (const { port, pid } of targets) measure(load, port, pid, 2, directory);
      for (let run = 0; run < Number(values.runs); run++)
        for (const { name, port, pid } of targets)
          outcomes.get(name)?.push(measure(load, port, pid, Number(values.seconds), directory));
      const rate = (name: string | undefined) =>
        median((outcomes.get(name ?? "") ?? []).map(({ perSecond }) => perSecond));
      const first = targets[0]?.name;
      for (const [name, all] of outcomes) {
        const ratio = name === first ? "" : `${(rate(name) / rate(first)).toFixed(2)} × ${first}, `;
        const p99 = median(all.map(({ p99Ms }) => p99Ms)).toFixed(1);
        const cost = median(all.map(({ cpuUs }) => cpuUs)).toFixed(0);
        measurements.push({
          name: `${load.name}: ${name}`,
          value: rate(name),
          unit: "/s",
          against: `${ratio}p99 ${p99} ms, ${cost} µs CPU per request`,
        });
      }
    }
    for (const { name, pid } of targets)
      measurements.push({
        name: `memory after the load (PSS): ${name}`,
        value: proportionalSetSize(pid) / 2 ** 20,
        unit: "MiB",
      });
    print(`ingress (medians of ${values.runs} runs of ${values.seconds} s)`, measurements, values.json);
  } finally {
    for (const child of children) child.kill("SIGTERM");
    // This also removes the proxy's keys, which are stored outside the directory.
    for (const { files } of proxies) files.remove();
    rmSync(directory, { recursive: true, force: true });
  }
}

const [role, ...roleArgs] = process.argv.slice(2);
if (role === "backend") backend(Number(roleArgs[0]));
else if (role === "proxy") {
  const network = {
    prepare: async () => {},
    apply: async () => {},
    restore: async () => [],
    remove: async () => {},
    supportsKernelForwarding: async () => false,
  };
  await runBenchProxy(roleArgs[1], { network, privateAddress: "127.0.0.1" });
} else {
  await main();
  process.exit(0);
}
