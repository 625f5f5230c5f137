/** Compares the relay with rathole and `ssh -R`: `bun run bench relay --help`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { eventually } from "../../test/e2e/support/command.ts";
import { Child } from "../child.ts";
import { BenchNamespaces } from "../namespaces.ts";
import { readCommandLine } from "../options.ts";
import { anonymousSize, type Measurement, median, print } from "../stats.ts";
import { type App, apps, portOf } from "./app.ts";
import { type Tunnel, tunnels } from "./tunnels.ts";
import { idleCount, type Load, publicAddresses } from "./visitors.ts";

const usage = `Usage: bun run bench relay [OPTIONS]

Leads TCP ports of a public host to apps at home, without a delay and with a round trip of 50 ms between them. It
needs root and dist/wherry. A peer is left out unless it is on the PATH: rathole 0.5.0 (a crate), and ssh.

Options:
  --seconds S  Duration of each load (default: 4)
  --runs N     Runs of each load (default: 3)
  --json       Print JSON`;

const { values, count } = readCommandLine(usage, {
  seconds: { type: "string", default: "4" },
  runs: { type: "string", default: "3" },
  json: { type: "boolean", default: false },
});
const seconds = count("seconds");
const runs = count("runs");
const Result = z.object({ value: z.number() });
const script = (name: string) => join(import.meta.dirname, `${name}.ts`);

type Run = (app: App, load: z.infer<typeof Load>) => Promise<number>;

const timedLoads = [
  { title: "One download", unit: "MB/s", measure: (run: Run) => run("download", "download") },
  {
    title: "A small request beside ten downloads",
    unit: "ms",
    async measure(run: Run) {
      const [latencyMs] = await Promise.all([run("small", "smallRequests"), run("download", "tenDownloads")]);
      return latencyMs;
    },
  },
  { title: "A new connection and its first answer", unit: "ms", measure: (run: Run) => run("small", "newConnections") },
];

async function connectHosts(hosts: BenchNamespaces, roundTripMs: number): Promise<void> {
  const home = hosts.name("home");
  const outside = hosts.name("public");
  if (roundTripMs === 0) hosts.ip("-n", home, "link", "add", "uplink", "type", "veth", "peer", "name", "wan");
  else await hosts.start([process.execPath, script("delay"), `${roundTripMs / 2}`, "uplink", "wan"], /ready/, "home");
  hosts.ip("-n", home, "link", "set", "wan", "netns", outside);
  const configure = (namespace: string, link: string, address: string) => {
    // Large packets keep the delay's process from being the bottleneck.
    hosts.ip("-n", namespace, "link", "set", link, "mtu", "16000", "txqueuelen", "200", "up");
    hosts.ip("-n", namespace, "address", "add", `${address}/32`, "dev", link);
    hosts.ip("-n", namespace, "route", "replace", "203.0.113.0/24", "dev", link);
  };
  configure(home, "uplink", "203.0.113.200");
  for (const address of publicAddresses) configure(outside, "wan", address);
}

/** Includes the descendants, because sshd serves from a child. */
function anonymousBytesOf(pid: number): number {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean);
  return children.reduce((sum, child) => sum + anonymousBytesOf(Number(child)), anonymousSize(pid));
}

async function compare(selected: readonly Tunnel[], roundTripMs: number): Promise<Measurement[]> {
  const hosts = new BenchNamespaces("relay");
  const startVisitors = () =>
    new Child("visitors", script("visitors"), {}, ["ip", "netns", "exec", hosts.name("public")]);
  const visitors = { small: startVisitors(), download: startVisitors() };
  const through =
    ({ port }: Tunnel): Run =>
    (app, load) =>
      visitors[app].request({ load, port: portOf(app, port), seconds }, (answer) => Result.parse(answer).value);
  const interrupt = () => {
    hosts.close();
    process.exit(1);
  };
  process.once("SIGINT", interrupt).once("SIGTERM", interrupt);
  try {
    await connectHosts(hosts, roundTripMs);
    for (const app of apps) await hosts.start([process.execPath, script("app"), app], /ready/, "home");
    const pids = new Map<Tunnel, number>();
    for (const tunnel of selected) {
      pids.set(tunnel, await tunnel.start(hosts, tunnel.port));
      await eventually(`the port of ${tunnel.name}`, () => through(tunnel)("small", "newConnections"));
    }
    const measurements: Measurement[] = [];
    for (const { measure, title, unit } of timedLoads) {
      const results = new Map(selected.map((tunnel): [Tunnel, number[]] => [tunnel, []]));
      for (let round = 0; round < runs; round++)
        for (const [tunnel, all] of results) {
          all.push(await measure(through(tunnel)));
          // The buffers of closed downloads must drain first.
          await Bun.sleep(1000);
        }
      for (const [{ name }, all] of results) measurements.push({ name: `${title}: ${name}`, value: median(all), unit });
    }
    for (const [tunnel, pid] of pids) {
      await through(tunnel)("small", "openIdle");
      await Bun.sleep(20_000);
      const megabytes = anonymousBytesOf(pid) / 1e6;
      const against = `${await through(tunnel)("small", "closeIdle")} of ${idleCount} still answered`;
      measurements.push({
        name: `Anonymous memory with idle connections: ${tunnel.name}`,
        value: megabytes,
        unit: "MB",
        against,
      });
    }
    return measurements;
  } finally {
    process.off("SIGINT", interrupt).off("SIGTERM", interrupt);
    for (const app of apps) await visitors[app].end();
    hosts.close();
  }
}

const isInstalled = ({ needs }: Tunnel) => needs === undefined || Bun.which(needs) !== null;
for (const { name } of tunnels.filter((tunnel) => !isInstalled(tunnel)))
  console.error(`bench relay: skipping ${name}, which is not installed`);
for (const roundTripMs of [0, 50])
  print(`relay, round trip of ${roundTripMs} ms`, await compare(tunnels.filter(isInstalled), roundTripMs), values.json);
