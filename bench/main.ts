/** The entry point of the benchmarks: `bun run bench --help`. Results are in bench/benchmarks.md. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { benchIdle, benchStart } from "./node.ts";
import { benchApps } from "./whole_node/apps.ts";
import { benchChurn } from "./whole_node/churn.ts";
import { benchWholeNode } from "./whole_node/main.ts";
import { benchPodStarts } from "./whole_node/starts.ts";

/** Benchmarks that run in a separate process. */
const scripts: Readonly<Record<string, string>> = {
  raft: join(import.meta.dirname, "raft.ts"),
  store: join(import.meta.dirname, "store", "main.ts"),
  api: join(import.meta.dirname, "api", "main.ts"),
  proxy: join(import.meta.dirname, "proxy", "main.ts"),
  ingress: join(import.meta.dirname, "ingress", "main.ts"),
  relay: join(import.meta.dirname, "relay", "main.ts"),
  dns: join(import.meta.dirname, "dns.ts"),
  scheduler: join(import.meta.dirname, "scheduler.ts"),
  failover: join(import.meta.dirname, "failover.ts"),
  scale: join(import.meta.dirname, "scale", "main.ts"),
  volumes: join(import.meta.dirname, "volumes", "main.ts"),
  deploy: join(import.meta.dirname, "deploy", "main.ts"),
  logs: join(import.meta.dirname, "logs.ts"),
  tour: join(import.meta.dirname, "tour", "main.ts"),
  routes: join(import.meta.dirname, "routes.ts"),
  database: join(import.meta.dirname, "database.ts"),
};
/** These have options of their own. `crowd` takes over the host's memory, so it runs only if it is named. */
const withOwnOptions: Readonly<Record<string, string | undefined>> = {
  ...Object.fromEntries(
    ["store", "api", "scale", "volumes", "deploy", "tour", "routes", "database", "relay"].map((name) => [
      name,
      scripts[name],
    ]),
  ),
  crowd: join(import.meta.dirname, "crowd", "main.ts"),
};
const known = ["start", "idle", "apps", "pods", "churn", ...Object.keys(scripts)];
const usage = `Usage: bun run bench [NAME...] [OPTIONS]

NAME is ${known.join(", ")}, watch or crowd (default: all except the last two).

Options:
  --runs N        Runs of start and failover (default: 20); rounds of pods (3) and churn (10)
  --minutes M     Duration of idle (default: 30, or 3 with --against); rest after apps (4) and churn (10)
  --apps N        Apps in apps, each with two services, a domain and a volume (default: 50)
  --with postgres  In apps, deploy an image with "--with postgres" in place of the two services
  --pods N        Running pods in idle (default: 10, or 100 with --against), or pods started at once in pods
                  (default: 20)
  --against NAME  Compare with other software, if the benchmark supports it. With "kubernetes", idle, apps and pods
                  run whole nodes; they download Kubernetes with micromamba, and Docker 26 if yours is below 24
  --installed-docker  With apps, pods, churn or "--against kubernetes", use the installed Docker whatever its version
  --json          Print JSON

The store, api, scale, volumes, deploy, tour, routes, database, relay and crowd benchmarks have other options: see
"bun run bench NAME --help".`;

function usageError(text: string): never {
  console.error(`error: ${text}\n\n${usage}`);
  process.exit(2);
}

const args = process.argv.slice(2);
// "watch" is an alias for one load of the API benchmark.
if (args[0] === "watch") args.splice(0, 1, "api", "--no-in-process", "--operations", "event to 1000 watchers");
const ownScript = withOwnOptions[args[0] ?? ""];
if (ownScript !== undefined)
  process.exit(spawnSync(process.execPath, [ownScript, ...args.slice(1)], { stdio: "inherit" }).status ?? 1);

function parse() {
  return parseArgs({
    args,
    allowPositionals: true,
    options: {
      runs: { type: "string" },
      minutes: { type: "string" },
      apps: { type: "string" },
      with: { type: "string" },
      pods: { type: "string" },
      against: { type: "string" },
      "installed-docker": { type: "boolean", default: false },
      json: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  });
}
let parsed: ReturnType<typeof parse>;
try {
  parsed = parse();
} catch (error) {
  usageError(error instanceof Error ? error.message : String(error));
}
const { values, positionals: names } = parsed;
if (values.help) {
  console.log(usage);
  process.exit(0);
}
const { against, json } = values;
const numberOf = (name: "runs" | "minutes" | "apps" | "pods"): number => {
  const value = Number(values[name]);
  return value > 0 ? value : usageError(`--${name} "${values[name]}" must be a number above 0`);
};
const runs = values.runs === undefined ? undefined : numberOf("runs");
const minutes = values.minutes === undefined ? undefined : numberOf("minutes");
const apps = values.apps === undefined ? undefined : numberOf("apps");
const pods = values.pods === undefined ? undefined : numberOf("pods");
if ((values.with ?? "postgres") !== "postgres") usageError(`--with "${values.with}" must be postgres`);
for (const name of names) if (!known.includes(name)) usageError(`unknown benchmark "${name}"`);

for (const name of names.length > 0 ? names : known) {
  if (name === "start") await benchStart(runs ?? 20, json);
  else if (name === "idle" && against === "kubernetes")
    await benchWholeNode({
      pods: pods ?? 100,
      minutes: minutes ?? 3,
      installedDocker: values["installed-docker"],
      json,
    });
  else if (name === "idle") await benchIdle(minutes ?? 30, pods ?? 10, json);
  else if (name === "apps")
    await benchApps({
      apps: apps ?? 50,
      minutes: minutes ?? 4,
      withPostgres: values.with !== undefined,
      withKubernetes: against === "kubernetes",
      installedDocker: values["installed-docker"],
      json,
    });
  else if (name === "pods")
    await benchPodStarts({
      pods: pods ?? 20,
      runs: runs ?? 3,
      withKubernetes: against === "kubernetes",
      installedDocker: values["installed-docker"],
      json,
    });
  else if (name === "churn")
    await benchChurn({ rounds: runs ?? 10, minutes: minutes ?? 10, installedDocker: values["installed-docker"], json });
  else {
    const script = scripts[name] ?? "";
    const more = [
      ...(name === "failover" ? [String(runs ?? 20)] : []),
      ...(against === undefined ? [] : ["--against", against]),
      ...(json ? ["--json"] : []),
    ];
    const { status } = spawnSync(process.execPath, [script, ...more], { stdio: "inherit" });
    if (status !== 0) process.exit(status ?? 1);
  }
}
process.exit(0);
