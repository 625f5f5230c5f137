/** The scale benchmark: `bun run bench scale --help`. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { z } from "zod";
import { Child } from "../child.ts";
import type { Histogram } from "../histogram.ts";
import { cpuSeconds, type Measurement, print, residentSetSize } from "../stats.ts";
import { startServers } from "./servers.ts";
import { image, startPods, timeRequests } from "./workload.ts";

const usage = `Usage: bun run bench scale [OPTIONS]

Runs three servers and many agents with a simulated container runtime, starts pods on them, and compares the latencies
with Kubernetes' objectives. It needs root, for a network namespace. With the defaults it takes three minutes.

Options:
  --agents N    Agents (default: 100)
  --pods N      Pods (default: 3000)
  --rate N      Pods created per second (default: 20)
  --store NAME  embedded, or etcd from the PATH (default: embedded)
  --json        Print JSON`;

const { values } = parseArgs({
  options: {
    agents: { type: "string", default: "100" },
    pods: { type: "string", default: "3000" },
    rate: { type: "string", default: "20" },
    store: { type: "string", default: "embedded" },
    json: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const count = z.coerce.number().int().positive();
const parsed = z
  .object({ agents: count, pods: count, rate: count, store: z.enum(["embedded", "etcd"]) })
  .safeParse(values);
if (values.help || !parsed.success) {
  if (!parsed.success) console.error(z.prettifyError(parsed.error));
  console.log(usage);
  process.exit(parsed.success ? 0 : 2);
}
const { agents, pods, rate, store } = parsed.data;

if (process.env.WHERRY_BENCH_ISOLATED === undefined) {
  const env = { ...process.env, WHERRY_BENCH_ISOLATED: "1" };
  const command = ["--net", "setpriv", "--pdeathsig", "TERM", process.execPath, ...process.argv.slice(1)];
  process.exit(spawnSync("unshare", command, { stdio: "inherit", env }).status ?? 1);
}

const joinsAtOnce = 10;
const servers = await startServers(store);
const setup = { servers: servers.urls, token: servers.agentToken, image };
const hollow = new Child("the hollow agents", join(import.meta.dirname, "hollow_agents.ts"), setup);
const joiningMs = performance.now();
for (let first = 0; first < agents; first += joinsAtOnce)
  await hollow.request(
    Array.from({ length: Math.min(joinsAtOnce, agents - first) }, (_, index) => first + index),
    () => undefined,
  );
const joinSeconds = (performance.now() - joiningMs) / 1000;

const processes = [
  ...servers.pids.map((pid, index) => ({ name: `server ${index + 1}`, pid })),
  ...(servers.etcdPid === undefined ? [] : [{ name: "etcd", pid: servers.etcdPid }]),
  { name: "all agents", pid: hollow.pid },
].map((one) => ({ ...one, cpuBefore: cpuSeconds(one.pid) }));
const loadedMs = performance.now();
const started = new AbortController();
const [startup, requests] = await Promise.all([
  startPods(servers.clients, pods, rate).finally(() => started.abort()),
  timeRequests(servers.clients, started.signal),
]);

const p99 = (name: string, times: Histogram, objectiveMs: number): Measurement => ({
  name: `p99 of ${times.total} ${name}`,
  value: times.quantile(0.99),
  unit: "ms",
  against: `objective ${objectiveMs}; median ${times.quantile(0.5).toFixed(0)}`,
});
print(
  `${agents} agents, ${pods} pods at ${rate} per second, store: ${store}`,
  [
    p99("writes", requests.writes, 1000),
    p99("reads of one object", requests.reads, 1000),
    p99("lists of all pods", requests.lists, 30_000),
    p99("pod startups", startup, 5000),
    { name: "failed requests", value: requests.failures.length, unit: "" },
    { name: "until all agents were Ready", value: joinSeconds, unit: "s" },
    { name: "until all pods were Ready", value: (performance.now() - loadedMs) / 1000, unit: "s" },
    ...processes.flatMap(({ name, pid, cpuBefore }) => [
      { name: `${name}: memory at the end (RSS)`, value: residentSetSize(pid) / 1e6, unit: "MB" },
      { name: `${name}: CPU time per pod`, value: ((cpuSeconds(pid) - cpuBefore) * 1000) / pods, unit: "ms" },
    ]),
  ],
  values.json,
);
for (const failure of new Set(requests.failures)) console.error(`a request failed: ${failure}`);
await hollow.end();
process.exit(requests.failures.length === 0 ? 0 : 1);
