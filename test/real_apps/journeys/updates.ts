/** Gitea follows its tags with no command from its owner, while visitors use it. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { eventually } from "../../e2e/support/command.ts";
import { root } from "../../e2e/support/node_under_test.ts";
import { gitea, signUp } from "../apps/gitea.ts";
import type { FreshServer } from "./fresh_server.ts";
import type { Journey } from "./journey.ts";

const [domain, text] = ["git.example.com", "written-before-the-updates"];
const paths: string[] = [];

function awaitStatus(server: FreshServer, pattern: RegExp): Promise<string> {
  const matches = async () => {
    await Bun.sleep(5000);
    const status = await server.run("wherry status || true");
    assert.match(status, pattern);
    return status;
  };
  return eventually(`${pattern} in the status`, matches, 900_000);
}

/** Fails if any request for the published pages fails during `work`. */
async function withVisitors({ visitor }: FreshServer, work: () => Promise<unknown>): Promise<void> {
  const failed: number[] = [];
  let [count, longestMs, isDone] = [0, 0, false];
  const visit = async (path: string) => {
    for (; !isDone; await Bun.sleep(500)) {
      const startMs = performance.now();
      const { status, body } = await visitor.request(path);
      if (status !== 200 || !body.includes(text)) failed.push(status);
      [count, longestMs] = [count + 1, Math.max(longestMs, performance.now() - startMs)];
    }
  };
  await Promise.all([...paths.map(visit), work().finally(() => (isDone = true))]);
  console.log(`  ${failed.length} of ${count} requests failed; the longest took ${(longestMs / 1000).toFixed(1)} s`);
  assert.deepEqual(failed, []);
}

async function checkSite(server: FreshServer): Promise<void> {
  assert.equal(await gitea.version(server.visitor), "1.25.5");
  assert.match(await server.run("wherry exec -n gitea deploy/db -- postgres --version"), /\) 15\./);
  for (const path of paths) assert((await server.visitor.read(path)).includes(text), `${path} has lost its text`);
  assert.doesNotMatch(await server.run("wherry get namespaces"), /rehearsal/);
}

export const updatesJourney: Journey = {
  name: "updates",
  domain,
  images: {},
  steps: {
    async "deploy with automatic updates"(server) {
      const registry = await server.startRegistry(["gitea:1.25.4", "gitea:1.25.5", "postgres:15", "postgres-next:17"]);
      await server.registry.moveTag("gitea:1.25", "gitea:1.25.4");
      await server.registry.moveTag("postgres:latest", "postgres:15");
      const file = (await readFile(join(root, "test/fixtures/real_apps/gitea/compose.yaml"), "utf8"))
        .replace("gitea/gitea:1.25.4", `${registry}/gitea:1.25`)
        .replace("postgres:15", `${registry}/postgres`);
      await server.write("gitea/compose.yaml", file);
      await server.run(server.tutorial.command("backup schedule"));
      await server.run(`wherry deploy gitea --host ${domain} --tls internal --auto-update '* * * * *'`);
      await signUp(server.visitor);
      paths.push(...(await gitea.publish(server.visitor, "first", text)));
      await server.awaitNightlyBackup();
    },

    async "a check that finds nothing downloads, backs up and releases nothing"(server) {
      const read = async () => [
        await server.registry.blobRequests(),
        await server.run("ls /mnt/backups; wherry releases gitea | wc -l"),
      ];
      const checkedAt = () => server.run("sleep 5; wherry status -o json | grep checkedAt || true");
      const [before, lastCheck] = [await read(), await checkedAt()];
      await eventually("a check", async () => (await checkedAt()) !== lastCheck, 300_000);
      assert.deepEqual(await read(), before);
    },

    async "Gitea moves to its next patch release"(server) {
      await server.registry.moveTag("gitea:1.25", "gitea:1.25.5");
      await withVisitors(server, () => awaitStatus(server, /updated \S+ ago/));
      await checkSite(server);
    },

    async "the rehearsal stops another major version of PostgreSQL"(server) {
      await server.registry.moveTag("postgres:latest", "postgres-next:17");
      await withVisitors(server, () => awaitStatus(server, /failed its rehearsal.*database files are incompatible/));
      await checkSite(server);
    },

    async reboot(server) {
      await server.reboot();
      await eventually("the site", () => checkSite(server).then(() => true), 300_000);
    },

    async "restore on a new host, without the registry"(server) {
      server.registry.stop();
      await server.restoreOnNewHost();
      await checkSite(server);
    },
  },
};
