/** What happens on the full server while the visitors come: a deploy, a backup, an import and a leak. */
import { appendFileSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { eventually, must } from "../../test/e2e/support/command.ts";
import { type App, replaceIn } from "./apps.ts";
import { inMb, mebibyte } from "./counters.ts";
import type { Scene, Work } from "./measure.ts";
import { log } from "./report.ts";
import type { Server } from "./server.ts";

/** A command that takes longer fails its phase, so that the later phases still run. */
const commandLimitMs = 300_000;

/** The app has no build cache, so pip installs Wagtail. */
export const deployWithBuild = ({ server, visitors }: Scene, wagtail: App): Work => ({
  name: "deploy",
  async run() {
    replaceIn(join(server.directoryOf(wagtail), "news/views.py"), "First edition", "Second edition");
    replaceIn(join(server.directoryOf(wagtail), "compose.yaml"), "image: crowd:wagtail", "build: .");
    await server.owner(wagtail, commandLimitMs).mustRun("deploy");
    await visitors.mustVisit({ ...server.page(wagtail), text: "Second edition" });
  },
});

/** Backs up all apps. The command runs in the directory of `app`. */
export const backup = (server: Server, app: App, timeoutMs = commandLimitMs): Work => ({
  name: "backup",
  async run() {
    const owner = server.owner(app, timeoutMs);
    mkdirSync(owner.backups, { recursive: true });
    await owner.mustRun("backup", "now", "--to", owner.backups, "--volumes");
  },
});

/** Writes a dump of the app's database with one more table of about `bytes`, and returns its import. */
export async function prepareImport(server: Server, wagtail: App, bytes: number): Promise<Work> {
  const owner = server.owner(wagtail, commandLimitMs);
  const path = join(server.host.directory, "large.sql");
  const inDatabase = (...command: string[]) =>
    owner.mustRun("compose", "exec", "-T", "db", ...command, "-U", "wagtail");
  writeFileSync(path, await inDatabase("pg_dump"));
  appendFileSync(path, "CREATE TABLE public.orders (id bigint, note text);\nCOPY public.orders FROM stdin;\n");
  let rows = 0;
  for (let written = 0; written < bytes; written += mebibyte) {
    const row = () => `${++rows}\t${`${crypto.randomUUID()} `.repeat(7)}`.slice(0, 255);
    appendFileSync(path, `${Array.from({ length: mebibyte / 256 }, row).join("\n")}\n`);
  }
  appendFileSync(path, "\\.\nALTER TABLE public.orders ADD PRIMARY KEY (id);\n");
  return {
    name: "import",
    async run() {
      await owner.mustRun("db", "import", wagtail.name, path, "--yes");
      const count = (await inDatabase("psql", "-Atc", "SELECT max(id) FROM orders")).trim();
      if (count !== String(rows)) throw new Error(`the last imported row is ${count}, and should be ${rows}`);
    },
  };
}

/** Otherwise Node.js would end the leak at its own heap limit. */
export const leakingService = { environment: { NODE_OPTIONS: "--max-old-space-size=16000" } };

/** Keeps about 30 MB of objects a second. It starts with a request, so it does not start again after a restart. */
const leakingFlow = {
  label: "leak",
  nodes: [
    { id: "in", type: "http in", method: "get", url: "/leak", wires: [["grow"]] },
    {
      id: "grow",
      type: "function",
      func: `const [kept, random] = [[], Math.random];
setInterval(() => kept.push(Array.from({ length: 25000 }, (_, i) => ({ i, text: "row " + random() }))), 100);
return msg;`,
      outputs: 1,
      wires: [["out"]],
    },
    { id: "out", type: "http response", wires: [] },
  ],
};

const leakLimitMs = 360_000;

/** Adds the leak to Node-RED, and returns the work that starts it and waits for its end. */
export async function prepareLeak({ server, visitors }: Scene, nodeRed: App, isTrial: boolean): Promise<Work> {
  const home = server.page(nodeRed);
  const post = { type: "application/json", body: JSON.stringify(leakingFlow) };
  await visitors.mustVisit({ ...home, url: `${home.url}flow`, text: "id", post });
  const container = async () => (await server.containers()).find(({ app }) => app === nodeRed.name);
  const docker = (...args: string[]) => must("docker", ["-H", `unix://${server.host.socket}`, ...args]);
  return {
    name: "leak",
    victim: nodeRed.name,
    async run() {
      const { id = "", deaths = 0 } = (await container()) ?? {};
      const inspected = await docker("inspect", "--format", "{{.State.Pid}} {{.HostConfig.MemorySwap}}", id);
      const [pid, limitBytes = 0] = inspected.split(" ").map(Number);
      log(`  Docker's limit on the memory and swap of ${nodeRed.name}: ${limitBytes > 0 ? inMb(limitBytes) : "none"}`);
      if (isTrial && limitBytes <= 0) await docker("update", "--memory=400m", "--memory-swap=400m", id);
      await visitors.mustVisit({ ...home, url: `${home.url}leak`, text: "" });
      const fromMs = performance.now();
      while (existsSync(`/proc/${pid}`) && performance.now() - fromMs < leakLimitMs) await delay(250);
      const seconds = (performance.now() - fromMs) / 1000;
      if (existsSync(`/proc/${pid}`)) {
        await docker("kill", id);
        throw new Error(`the leak still ran after ${leakLimitMs / 1000} s, so the benchmark ended it`);
      }
      // The phase includes the recovery, while the other apps return from swap.
      await delay(10_000);
      const restarted = async () => {
        const now = await container();
        return now !== undefined && now.deaths > deaths && now;
      };
      const { lastReason } = await eventually(`${nodeRed.name} to restart`, restarted, 60_000);
      if (lastReason !== "OOMKilled")
        throw new Error(`the leak ended after ${seconds.toFixed(0)} s with ${lastReason}, and not with OOMKilled`);
      return seconds;
    },
  };
}
