/** The API server benchmark: `bun run bench api --help`. */
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { Child } from "../child.ts";
import { Histogram } from "../histogram.ts";
import { ServerProcesses } from "../server_processes.ts";
import { anonymousSize, cpuSeconds, type Measurement, median, print } from "../stats.ts";
import { type ClientCommand, ClientResult } from "./commands.ts";
import { type ServerUnderLoad, startKubernetes } from "./kubernetes.ts";

const usage = `Usage: bun run bench api [OPTIONS]
       bun run bench watch [OPTIONS]

Measures a server without kubelet and proxy, with its store on the real disk. 64 clients in a separate process use
HTTP/2 over TLS, as client-go does. The same handler is also measured in process, without a socket. This takes about
four minutes. "bench watch" runs only the watcher load.

Options:
  --rounds N            One-second rounds for each load, after as many warm-up rounds (default: 5)
  --operations LIST     Any of: get, create, patch, list of 100, list of 5000, event to 1000 watchers (default: all)
  --no-in-process       Skip the in-process measurements
  --against kubernetes  Alternate rounds with kube-apiserver and etcd, from $KUBERNETES_BIN or the PATH
  --against CHECKOUT    Alternate rounds with another checkout of Wherry
  --minutes M           Instead, load one server for M minutes and print its memory every 30 seconds
  --json                Print JSON`;

const { values: options } = parseArgs({
  options: {
    help: { type: "boolean", default: false },
    rounds: { type: "string", default: "5" },
    operations: { type: "string" },
    "no-in-process": { type: "boolean", default: false },
    against: { type: "string" },
    minutes: { type: "string" },
    json: { type: "boolean", default: false },
  },
});
const roundSeconds = 1;
const quietMs = 15_000;
const clients = 64;
const thisCheckout = join(import.meta.dirname, "..", "..");
const kubernetes = "kubernetes";

type Load = Extract<ClientCommand, { type: "load" | "watch" }>;
const load = (operation: "get" | "create" | "patch" | "list" | "churn", namespace: string, more = {}): Load => ({
  type: "load",
  operation,
  clients,
  seconds: roundSeconds,
  namespace,
  ...more,
});
const loads: Readonly<Record<string, Load>> = {
  get: load("get", "hundred"),
  create: load("create", "default"),
  patch: load("patch", "hundred"),
  // Lists are expensive, so four concurrent clients are enough.
  "list of 100": load("list", "hundred", { clients: 4 }),
  "list of 5000": load("list", "many", { clients: 4 }),
  "event to 1000 watchers": { type: "watch", watchers: 1000, seconds: roundSeconds },
};

const selected = options.operations?.split(",") ?? Object.keys(loads);
const unknown = selected.find((name) => !Object.hasOwn(loads, name));
if (options.help || unknown !== undefined) {
  if (unknown !== undefined) console.error(`bench api: unknown operation "${unknown}"`);
  console.log(usage);
  process.exit(unknown === undefined ? 0 : 2);
}

async function startWherry(checkout: string): Promise<ServerUnderLoad> {
  const servers = new ServerProcesses("wherry-bench-api-");
  const { directory } = servers;
  const port = await freePort();
  const flags = ["--data-dir", directory, "--https-listen-port", String(port), "--bind-address", "127.0.0.1"];
  const alone = ["--node-ip", "192.0.2.7", "--log-level", "warn", "--disable", "kubelet,proxy,controllers,scheduler"];
  const command = [process.execPath, join(checkout, "src", "main.ts"), "up", ...flags, ...alone];
  const node = servers.start(command, ["ignore", "pipe", "inherit"]);
  await new Promise<void>((resolve, reject) => {
    node.stdout?.once("data", () => resolve());
    node.once("exit", (code) => reject(new Error(`the server from ${checkout} exited with code ${code}`)));
  });
  return {
    port,
    ca: readFileSync(join(directory, "pki", "ca.crt"), "utf8"),
    token: readFileSync(join(directory, "pki", "admin.token"), "utf8").trim(),
    pids: servers.pids,
    stop: () => servers.kill(),
  };
}

/** `target` is the path of a checkout, or "kubernetes". */
async function startNode(target: string) {
  const server = target === kubernetes ? await startKubernetes() : await startWherry(target);
  if (server === undefined) {
    console.error("error: kube-apiserver and etcd were not found; add them to the PATH or set KUBERNETES_BIN");
    process.exit(1);
  }
  const { port, ca, token, pids, stop } = server;
  const startClient = () =>
    new Child("the client process", join(import.meta.dirname, "client.ts"), { port, ca, token });
  const total = (of: (pid: number) => number) => pids.reduce((sum, pid) => sum + of(pid), 0);
  const used = () => total(cpuSeconds);
  return {
    startClient,
    memory: () => total(anonymousSize) / 1e6,
    /** Returns the rate per second, the CPU time in µs, and p50 and p99 in ms. */
    async measure(client: Child, command: Load): Promise<Record<string, number>> {
      const before = used();
      const { done, seconds, times, cpuSeconds } = await client.request(command, (text) => ClientResult.parse(text));
      const latencies = new Histogram(times);
      return {
        rate: done / seconds,
        p50: latencies.quantile(0.5),
        p99: latencies.quantile(0.99),
        CPU: ((used() - before) / done) * 1e6,
        "client CPU": (cpuSeconds / done) * 1e6,
      };
    },
    stop,
  };
}
type Node = Awaited<ReturnType<typeof startNode>>;

const fill = (client: Child, namespace: string, size: number) =>
  client.request({ type: "fill", namespace, size } satisfies ClientCommand, () => undefined);

function measureInProcess(checkout: string): Promise<Record<string, number>> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [join(checkout, "bench", "api", "in_process.ts")], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    let text = "";
    child.stdout.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
    child.once("close", (code) =>
      code === 0
        ? resolve(JSON.parse(text))
        : reject(new Error(`the in-process benchmark of ${checkout} exited with code ${code}`)),
    );
  });
}

async function compare(checkouts: readonly string[], rounds: number): Promise<void> {
  const measured = checkouts.map(() => new Map<string, number[]>());
  const record = (index: number, name: string, value: number) => {
    const values = measured[index]?.get(name) ?? [];
    measured[index]?.set(name, [...values, value]);
  };
  for (let round = 0; round < rounds && !options["no-in-process"]; round++)
    for (const [index, checkout] of checkouts.entries())
      if (checkout !== kubernetes)
        for (const [name, value] of Object.entries(await measureInProcess(checkout)))
          record(index, `${name}, in process`, value);

  const sides: { readonly node: Node; readonly client: Child }[] = [];
  for (const [index, checkout] of checkouts.entries()) {
    const node = await startNode(checkout);
    const client = node.startClient();
    sides.push({ node, client });
    record(index, "memory (anonymous) after startup", node.memory());
    await fill(client, "default", 1000);
    for (const path of ["/openapi/v3", "/openapi/v3/api/v1", "/openapi/v3/apis/apps/v1", "/openapi/v2"])
      await client.request({ type: "fetch", path } satisfies ClientCommand, () => undefined);
    record(index, "memory after adding 1,000 objects and serving OpenAPI", node.memory());
    // Bun returns memory to the kernel after a few idle seconds.
    await new Promise((resolve) => setTimeout(resolve, quietMs));
    record(index, `memory ${quietMs / 1000} s later`, node.memory());
    await fill(client, "hundred", 100);
    await fill(client, "many", 5000);
  }
  for (const [name, command] of Object.entries(loads)) {
    if (!selected.includes(name)) continue;
    for (const { node, client } of sides) await node.measure(client, command);
    // The JIT compiler needs several seconds of a new load, so the first rounds are reported separately.
    for (let round = 0; round < rounds; round++)
      for (const [index, { node, client }] of sides.entries())
        record(index, `${name} rate during warm-up, over TLS`, (await node.measure(client, command)).rate ?? 0);
    for (let round = 0; round < rounds; round++)
      for (const [index, { node, client }] of sides.entries())
        for (const [what, value] of Object.entries(await node.measure(client, command)))
          record(index, `${name} ${what}, over TLS`, value);
  }
  for (const { node, client } of sides) {
    await client.end();
    node.stop();
  }

  const [mine = new Map<string, number[]>(), other] = measured;
  const measurements: Measurement[] = [...mine].map(([name, values]) => ({
    name,
    value: median(values),
    unit: unitOf(name),
    ...(other?.has(name) ? { against: `${options.against}: ${short(median(other.get(name) ?? []))}` } : {}),
  }));
  print("api", measurements, options.json);
}

async function soak(minutes: number): Promise<void> {
  const node = await startNode(thisCheckout);
  const client = node.startClient();
  await fill(client, "default", 1000);
  const measurements: Measurement[] = [];
  for (let half = 1; half <= minutes * 2; half++) {
    const { rate = 0, p99 = 0 } = await node.measure(client, load("churn", "default", { seconds: 30 }));
    const name = `after ${half / 2} minutes, ${Math.round(rate * 4)} requests/s, memory`;
    measurements.push({ name, value: node.memory(), unit: "MB", against: `p99 of four requests ${short(p99)} ms` });
    if (!options.json) print("api under load", measurements.slice(-1), false);
  }
  if (options.json) print("api under load", measurements, true);
  await client.end();
  node.stop();
}

const short = (value: number) => value.toFixed(value < 10 ? 2 : 0);

function unitOf(name: string): string {
  if (name.startsWith("memory")) return "MB";
  if (/ p(50|99)\b/.test(name)) return "ms";
  return name.includes("CPU") ? "µs" : "/s";
}

if (options.minutes !== undefined) await soak(Number(options.minutes));
else
  await compare(
    options.against === undefined ? [thisCheckout] : [thisCheckout, options.against],
    Number(options.rounds),
  );
process.exit(0);
