/** Compares continuous backups, dumps and imports with plain PostgreSQL. See bench/benchmarks.md. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { z } from "zod";
import { rfc3339 } from "../src/env/clock.ts";
import { eventually, must } from "../test/e2e/support/command.ts";
import { DockerInNamespace } from "../test/e2e/support/docker_in_namespace.ts";
import { executable } from "../test/e2e/support/node_under_test.ts";
import { wherry } from "../test/e2e/support/volume_cluster.ts";
import { loadImages } from "../test/real_apps/load_images.ts";
import { cpuSeconds, median, print, processesOf, residentSetSize } from "./stats.ts";

const usage = `Usage: bun run bench database [OPTIONS]

Needs root, Debian, Docker, restic, and free space of four times the size and twice the log in $TMPDIR.

Options:
  --only PART    Run only pgbench, replay or transfers
  --megabytes N  Size of the dump, and a hundred times pgbench's scale (default: 1000)
  --segments N   Segments of the log that is replayed (default: 432, which is six hours with one every 50 s)
  --runs N       Rounds of pgbench (default: 3)
  --seconds N    Duration of each (default: 60)
  --sql-only     Import no dump in PostgreSQL's custom format
  --json         Print JSON`;

function parse() {
  const count = (value: number) => z.coerce.number().int().positive().default(value);
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  try {
    const options = { only: text, megabytes: text, segments: text, runs: text, seconds: text, json: flag, help: flag };
    const { values } = parseArgs({ options: { ...options, "sql-only": flag } });
    const counts = z.object({ megabytes: count(1000), segments: count(432), runs: count(3), seconds: count(60) });
    const only = z.enum(["pgbench", "replay", "transfers"]).optional().parse(values.only);
    return {
      ...counts.parse(values),
      only,
      isSqlOnly: values["sql-only"],
      json: values.json === true,
      help: values.help,
    };
  } catch (error) {
    console.error(`error: ${error instanceof z.ZodError ? z.prettifyError(error) : error}\n\n${usage}`);
    process.exit(2);
  }
}

const { only, isSqlOnly, megabytes, segments, runs, seconds, json, help } = parse();
if (help) {
  console.log(usage);
  process.exit(0);
}
const timeoutMs = 3 * 3_600_000;
const host = await DockerInNamespace.create(`wh-bench-db-${process.pid}`);
process.once("SIGINT", () => void host.destroy().finally(() => process.exit(130)));
const env = { WHERRY_BACKUP_PASSPHRASE: "a passphrase for the benchmark" };
const run = (...args: string[]) => wherry(host, args, { cwd: host.directory, timeoutMs, env });
const inDatabase = (app: string, script: string) =>
  run("exec", `${app}/db`, "--", "bash", "-eo", "pipefail", "-c", script);

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  await must("sync", ["--file-system", host.directory], { timeoutMs });
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}

/** The plain database archives nothing until its replay is prepared. */
async function deploy(app: "plain" | "logged"): Promise<void> {
  const db = {
    ...{ image: "postgres:17", restart: "always", user: "postgres", volumes: ["data:/var/lib/postgresql/data"] },
    ...(app === "plain" && { command: "postgres -c archive_mode=on" }),
    environment: { POSTGRES_PASSWORD: "made-for-the-test" },
    ...(app === "plain" && { labels: { "wherry.io/backup-exclude": "*" } }),
  };
  mkdirSync(join(host.directory, app));
  writeFileSync(join(host.directory, app, "compose.yaml"), JSON.stringify({ services: { db }, volumes: { data: {} } }));
  await run("deploy", app, ...(app === "logged" ? ["--continuous-backup"] : []));
  await eventually("PostgreSQL to start", () => inDatabase(app, "pg_isready -h 127.0.0.1"), 120_000);
  if (app === "plain") await archiveWith("true");
  if (only !== "transfers") await inDatabase(app, `pgbench -iq -s ${Math.ceil(megabytes / 100)}; psql -c checkpoint`);
}

const archiveWith = (command: string) =>
  inDatabase("plain", `psql -c "alter system set archive_command = '${command}'" -c 'select pg_reload_conf()'`);

async function benchPgbench(): Promise<void> {
  const rateOf = async (app: string) =>
    Number(/^tps = ([\d.]+)/m.exec(await inDatabase(app, `pgbench -n -c 4 -T ${seconds}; psql -c checkpoint`))?.[1]);
  const rounds: [number, number][] = [];
  while (rounds.length < runs) rounds.push([await rateOf("plain"), await rateOf("logged")]);
  const ratio = median(rounds.map(([plain, logged]) => logged / plain));
  const figures = [
    { name: `plain, median of ${runs}`, value: median(rounds.map(([plain]) => plain)), unit: "tps" },
    { name: "--continuous-backup", value: median(rounds.map(([, logged]) => logged)), unit: "tps" },
    { name: "  ratio, round by round", value: ratio, unit: "", against: "aim 0.95" },
  ];
  print("pgbench", figures, json);
}

/** The same work on both sides: a hundred transactions in each segment. */
async function benchReplay(): Promise<void> {
  const work = `for n in $(seq ${segments}); do pgbench -n -t 100; psql -c 'select pg_switch_wal()'; done >/dev/null`;
  await inDatabase("plain", "mkdir /tmp/log");
  await archiveWith("cp %p /tmp/log/%f");
  await inDatabase("plain", `pg_basebackup -c fast -D /tmp/base; ${work}; touch /tmp/base/recovery.signal`);
  await archiveWith("true");
  const settings =
    '-p 5433 -c fsync=off -c archive_mode=off -c hot_standby=off -c \\"restore_command=cp /tmp/log/%f %p\\"';
  const replay = `pg_ctl -D /tmp/base -l /tmp/base.log -o "${settings}" start
    until pg_isready -qp 5433; do sleep 0.1; done; pg_ctl -D /tmp/base stop`;
  const own = await secondsOf(() => inDatabase("plain", replay));
  await inDatabase("plain", "rm -r /tmp/base /tmp/log");

  await run("backup", "now");
  const forkSeconds = async () => {
    await Bun.sleep(2000);
    const took = await secondsOf(() =>
      run("fork", "logged", "copy", "--at", rfc3339(Date.now() - 1000), "--timeout", "0"),
    );
    await run("fork", "delete", "copy");
    return took;
  };
  const withoutLog = await forkSeconds();
  await inDatabase("logged", work);
  const withLog = await forkSeconds();
  const figures = [
    { name: "PostgreSQL with cp", value: own, unit: "s" },
    { name: "wherry fork --at, just after the base", value: withoutLog, unit: "s" },
    { name: "wherry fork --at, after the log", value: withLog, unit: "s" },
    { name: "  ratio of the difference", value: (withLog - withoutLog) / own, unit: "", against: "aim 1.5" },
  ];
  print(`replay of ${segments} segments`, figures, json);
}

/** The plain tools run through `docker exec`, with the dump on the host, as Wherry's commands have it. */
async function benchTransfers(): Promise<void> {
  // A row takes about 450 bytes.
  const text = `encode(${[1, 2, 3, 4].map((part) => `sha512(int8send(id * 4::int8 + ${part}))`).join(" || ")}, 'hex')`;
  const fill = `create table orders as select id, left(${text}, 448) as body from generate_series(1, ${megabytes * 2200}) id`;
  await inDatabase(
    "plain",
    `pgbench -i -I d; psql -c "${fill}" -c 'alter table orders add primary key (id)' -c 'vacuum freeze'`,
  );
  const pods = await run(
    "get",
    "pods",
    "-n",
    "plain",
    "-o",
    "jsonpath={.items[0].status.containerStatuses[0].containerID}",
  );
  const docker = `docker -H unix://${host.socket} exec -i ${pods.replace("docker://", "")}`;
  const shell = async (script: string) => {
    const { code, stdout, stderr } = await host.client("bash", ["--norc", "-eo", "pipefail", "-c", script], {
      cwd: host.directory,
      timeoutMs,
    });
    if (code !== 0) throw new Error(`${script} exited with ${code}: ${stderr}`);
    return stdout;
  };
  const compare = async (title: string, plainScript: string, command: string) => {
    const plain = await secondsOf(() => shell(plainScript));
    await inDatabase("plain", "dropdb --if-exists theirs; psql -c checkpoint");
    const cpuBefore = cpuSeconds(host.pid);
    let [server, client] = [0, 0];
    const sampler = setInterval(() => {
      server = Math.max(server, residentSetSize(host.pid));
      client = Math.max(client, ...processesOf(executable, "\0db\0").map(residentSetSize));
    }, 200);
    // An import goes on to watch the app for some seconds, which the plain tools do not.
    const stampSwap = "while read -r line; do [[ $line != replaced* ]] || date +%s%3N; done";
    let afterSwap = 0;
    const whole = await secondsOf(async () => {
      const swappedMs = await shell(`${executable} db ${command} | ${stampSwap}`);
      if (swappedMs !== "") afterSwap = (Date.now() - Number(swappedMs)) / 1000;
    }).finally(() => clearInterval(sampler));
    const own = whole - afterSwap;
    const figures = [
      { name: "the plain tool", value: plain, unit: "s" },
      { name: "wherry db", value: own, unit: "s" },
      { name: "  ratio", value: own / plain, unit: "", against: "aim 1.2" },
      ...(afterSwap > 0 ? [{ name: "  then checking the app", value: afterSwap, unit: "s" }] : []),
      { name: "  CPU time of the server", value: cpuSeconds(host.pid) - cpuBefore, unit: "s" },
      { name: "  peak memory of the server", value: server / 1e6, unit: "MB" },
      { name: "  peak memory of the command", value: client / 1e6, unit: "MB" },
    ];
    print(`${title} of ${megabytes} MB`, figures, json);
  };
  await compare("dump", `${docker} pg_dump >dump.sql`, "dump plain >dump.sql");
  if (!isSqlOnly) await shell(`${docker} pg_dump -Fc -Z1 >dump.custom`);
  await inDatabase("plain", "psql -c 'drop table orders'");
  const tools = { "dump.sql": "psql -q", ...(!isSqlOnly && { "dump.custom": "pg_restore" }) };
  for (const [file, tool] of Object.entries(tools)) {
    await inDatabase("plain", "createdb ours; createdb theirs; psql -d ours -c 'create table old ()' -c checkpoint");
    const plain = `${docker} ${tool} -d theirs <${file}; ${docker} psql -d theirs -c analyze`;
    await compare(`import of ${file}`, plain, `import plain ${file} --database ours --yes`);
    await inDatabase("plain", "dropdb ours");
  }
}

async function startContinuousBackup(): Promise<void> {
  await deploy("logged");
  const backups = join(host.directory, "backups");
  mkdirSync(backups);
  await run("backup", "schedule", "@weekly", "--to", backups, "--volumes");
  const hasBase = async () => (await host.wherry("status", "logged")).stdout.includes("until now");
  await eventually("a base", () => Bun.sleep(10_000).then(hasBase), timeoutMs);
}

try {
  await host.startDocker();
  await loadImages(host, { "postgres:17": "postgres:17" });
  await host.startNode();
  await deploy("plain");
  if (only !== "transfers") await startContinuousBackup();
  for (const [part, bench] of Object.entries({ pgbench: benchPgbench, replay: benchReplay, transfers: benchTransfers }))
    if (only === undefined || only === part) await bench();
} catch (error) {
  console.error(host.nodeLog().slice(-4000));
  throw error;
} finally {
  await host.destroy();
}
process.exit(0);
