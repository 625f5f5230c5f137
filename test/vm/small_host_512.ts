/** The part "512" of small_host.ts: five small apps and PostgreSQL serve visitors during an owner's daily work. */
import { deepEqual, equal, match, notEqual, ok } from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import Docker from "dockerode";
import { type CommandResult, capture, must } from "../e2e/support/command.ts";
import { loadPostgresImage } from "../e2e/support/database_images.ts";
import { executable } from "../e2e/support/node_under_test.ts";
import { installNode, report, until } from "./node_on_vm.ts";
import type { VirtualMachine } from "./virtual_machine.ts";

/** The owner's commands and the visitors run outside the VM, as on a laptop. */
export interface Site {
  readonly vm: VirtualMachine;
  /** An empty directory for the owner's files. */
  readonly directory: string;
  /** The host's ports that lead to the VM's API and to its HTTPS port. */
  readonly apiPort: number;
  readonly httpsPort: number;
}

/** An emulated CPU needs many times the usual time limits. */
const timeout = ["--timeout", "20m"];
const commandTimeoutMs = 30 * 60_000;
const visitTimeoutSeconds = 60;

const query = (sql: string) => `psql postgresql://shop:secret@db/postgres -Atc '${sql}'`;
const shopScript = `
mkdir -p /tmp/www/cgi-bin && cd /tmp/www
cat >cgi-bin/index.cgi <<'END'
#!/bin/sh
order=$$(${query("insert into orders values (0) returning 1")}) || echo "Status: 500 No database"
printf 'Content-Type: text/plain\\n\\n%s\\n' "$$order"
END
chmod +x cgi-bin/index.cgi
until ${query("create table if not exists orders as select n, md5(n::text) from generate_series(1, 100000) n")}; do sleep 10; done
exec httpd -f -p 80`;
const nginx = { image: "nginx:1.27", expose: ["80"], restart: "always" };
/** Emulated, restic needs over 10 s even for a small volume that has not changed. */
const longFreeze = { "wherry.io/backup-freeze-limit": "50s" };
const projects = {
  shop: {
    services: {
      web: { ...nginx, image: "postgres:test", command: ["sh", "-c", shopScript], stop_signal: "SIGKILL" },
      db: {
        image: "postgres:test",
        user: "999:999",
        restart: "always",
        environment: { PGDATA: "/tmp/pg", POSTGRES_USER: "shop", POSTGRES_PASSWORD: "secret" },
        volumes: ["data:/tmp"],
        labels: {
          "wherry.io/backup-dump-command": "pg_dump postgresql://shop:secret@127.0.0.1/postgres",
          ...longFreeze,
        },
      },
    },
    volumes: { data: {} },
  },
  notes: { services: { web: { ...nginx, volumes: ["data:/data"], labels: longFreeze } }, volumes: { data: {} } },
  blog: { services: { web: nginx } },
  wiki: { services: { web: nginx } },
};
const apps = [...Object.keys(projects), "site"];

function attempt({ directory }: Site, ...args: string[]): Promise<CommandResult> {
  const env = { KUBECONFIG: join(directory, "kubeconfig"), HOME: directory };
  return capture(executable, args, { env, cwd: directory, timeoutMs: commandTimeoutMs });
}

export async function wherry(site: Site, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await attempt(site, ...args);
  equal(code, 0, `wherry ${args.join(" ")} failed: ${stdout}${stderr}`);
  return stdout;
}

async function visit({ httpsPort }: Site, app: string): Promise<{ problem: string | undefined; seconds: number }> {
  const { stdout } = await capture(
    "curl",
    [
      ...["-sk", "--noproxy", "*", "--connect-to", `::127.0.0.1:${httpsPort}`, `https://${app}.example/`],
      ...["--max-time", String(visitTimeoutSeconds), "-o", "/dev/null", "-w", "%{time_total} %{http_code} %{errormsg}"],
    ],
    { timeoutMs: 2000 * visitTimeoutSeconds },
  );
  const problem = /^\S+ 200 $/.test(stdout) ? undefined : `${app}: ${stdout}`;
  return { problem, seconds: Number.parseFloat(stdout) };
}

const untilServing = (site: Site, app: string) =>
  until(`${app} to serve`, async () => (await visit(site, app)).problem === undefined);

/** Runs `work` while each app in `visited` gets a request every five seconds. No request may fail. */
export async function underTraffic(site: Site, step: string, work: () => Promise<unknown>, visited = apps) {
  const { vm } = site;
  const visits: Awaited<ReturnType<typeof visit>>[] = [];
  let isDone = false;
  const visitors = visited.map(async (app) => {
    while (!isDone) visits.push(await delay(5000).then(() => visit(site, app)));
  });
  await vm.run(": >/run/available");
  try {
    await work();
  } finally {
    isDone = true;
    await Promise.all(visitors);
    const failures = visits.filter(({ problem }) => problem !== undefined).length;
    const slowest = Math.max(...visits.map(({ seconds }) => seconds)).toFixed(1);
    const least = Math.round(Number(await vm.run("sort -n /run/available | head -n 1")) * 0.001024);
    const result = `${failures} of ${visits.length} requests failed, the slowest took ${slowest} s`;
    await report(vm, `${step}: ${result}, at least ${least} MB were available`);
  }
  deepEqual(
    visits.flatMap(({ problem }) => problem ?? []),
    [],
  );
  ok(!(await vm.run("dmesg")).includes("Killed process"), "the OOM killer ran");
}

/** Records the available memory every second. It starts no processes, which are expensive in an emulator. */
const memorySampler = `mkfifo /run/never; exec 3<>/run/never
while :; do
  while read -r name kib _; do [ "$name" != MemAvailable: ] || { echo "$kib" >>/run/available; break; }; done </proc/meminfo
  read -rt 1 -u 3
done`;

export async function logIn({ vm, directory, apiPort }: Site): Promise<void> {
  const kubeconfig = await vm.run("cat /var/lib/wherry/kubeconfig.yaml");
  writeFileSync(join(directory, "kubeconfig"), kubeconfig.replaceAll(":6443", `:${apiPort}`), { mode: 0o600 });
  await vm.put("/root/sample-memory", memorySampler);
  await vm.run("systemd-run --quiet bash /root/sample-memory");
}

const inNotes = (site: Site, script: string) => site.vm.run(`cd /var/lib/wherry/storage/*notes*/ && { ${script}; }`);

export async function deployApps(site: Site): Promise<void> {
  const domain = (app: string, service = "") => ["--host", `${service}${app}.example`, "--tls", "internal", ...timeout];
  await wherry(site, "deploy", "--image", "nginx:1.27", "--name", "site", ...domain("site"));
  for (const [app, project] of Object.entries(projects)) {
    mkdirSync(join(site.directory, app), { recursive: true });
    writeFileSync(join(site.directory, app, "compose.yaml"), JSON.stringify(project));
    await wherry(site, "deploy", app, ...domain(app, "web:80="));
  }
  for (const app of apps) await untilServing(site, app);
  const cgroups = await site.vm.run("for pid in $(pgrep -x nginx); do cat /proc/$pid/cgroup; done");
  ok(cgroups !== "" && !cgroups.includes("/system.slice/"), `the apps compete with the host's services: ${cgroups}`);
  await inNotes(site, "head -c 30M /dev/urandom | split -b 100K && sha256sum x* >/root/notes.sha256");
  await underTraffic(site, "five apps and PostgreSQL serve", () => delay(30_000));
}

export function deployImage(site: Site): Promise<void> {
  return underTraffic(site, "a new image was unpacked and deployed", async () => {
    const settings = `-c 'CMD ["/usr/sbin/nginx"]' -c 'EXPOSE 80' -c 'STOPSIGNAL SIGQUIT'`;
    await site.vm.run(`docker export $(docker create nginx:latest) | docker import ${settings} - site:2`);
    await wherry(site, "deploy", "--image", "site:2", "--name", "site", ...timeout);
  });
}

export function backUp(site: Site): Promise<void> {
  return underTraffic(site, "a built-in backup was taken", () => wherry(site, "backup", "now"));
}

export function restoreNotes(site: Site): Promise<void> {
  const restore = async () => {
    await inNotes(site, "rm x*");
    await wherry(site, "restore", "-n", "notes", "--in-place");
    await inNotes(site, "sha256sum --quiet --check /root/notes.sha256");
    // The command returns when the data is in place, and the app then starts.
    await untilServing(site, "notes");
  };
  const others = apps.filter((app) => app !== "notes");
  return underTraffic(site, "another app was restored in place", restore, others);
}

export function refuseBuild(site: Site): Promise<void> {
  return underTraffic(site, "a build was refused", async () => {
    mkdirSync(join(site.directory, "built"), { recursive: true });
    writeFileSync(join(site.directory, "built/Dockerfile"), "FROM nginx:1.27\nLABEL built=1\nEXPOSE 80\n");
    const { code, stdout, stderr } = await attempt(site, "deploy", "built", "--name", "site", ...timeout);
    notEqual(code, 0);
    match(stdout + stderr, /the build does not fit in the memory of boat.*wherry\s+push/s);
    ok(!(stdout + stderr).includes("Building on boat"), "the builder started");
  });
}

export function upgrade(site: Site, path: string): Promise<void> {
  const sha256 = createHash("sha256").update(readFileSync(path)).digest("hex");
  return underTraffic(site, "Wherry was upgraded", async () =>
    match(await wherry(site, "upgrade", path, "--sha256", sha256, ...timeout), /The upgrade is complete/),
  );
}

/** Builds this source tree under a later version, and packs it as a release does. */
export async function packLaterVersion(directory: string): Promise<string> {
  const name = "wherry-9.9.9-linux";
  const options = { cwd: directory, env: { XZ_OPT: "-1 -T2" }, timeoutMs: commandTimeoutMs };
  const build = join(import.meta.dirname, "../../scripts/build.ts");
  await must(process.execPath, [build, "--version", "9.9.9", "--outfile", join(directory, name, "wherry")], options);
  await must("tar", ["-cJf", `${name}.tar.xz`, name], options);
  return join(directory, `${name}.tar.xz`);
}

export async function checkDailyWork(site: Site, addsSwap: boolean): Promise<void> {
  const { vm } = site;
  const laterVersion = await packLaterVersion(site.directory);
  await loadPostgresImage(new Docker({ socketPath: await vm.forward("/var/run/docker.sock") }));
  await installNode(vm, {}, { appliesFixes: true, addsSwap });
  await report(vm, "the node is ready");
  await logIn(site);
  await deployApps(site);
  await deployImage(site);
  await backUp(site);
  await restoreNotes(site);
  await refuseBuild(site);
  await upgrade(site, laterVersion);
}
