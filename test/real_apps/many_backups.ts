/**
 * Backs up a PostgreSQL that has a health check every second, many times and with all cores busy, and checks that no
 * backup leaves it frozen. It needs root, Debian, Docker and restic: `bun run many-backups [--count N] [--no-load]`.
 * `--no-load` is for a host that is busy already.
 */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism, loadavg } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import { executable } from "../e2e/support/node_under_test.ts";
import { wherry } from "../e2e/support/volume_cluster.ts";
import { cleanUpOnInterrupt } from "./interrupt.ts";
import { loadImages } from "./load_images.ts";

const { values } = parseArgs({
  options: { count: { type: "string", default: "200" }, "no-load": { type: "boolean", default: false } },
});
assert.match(values.count, /^[1-9]\d*$/, `--count "${values.count}" must be a whole number above 0`);

const compose = `services:
  db:
    image: postgres:15
    restart: always
    environment: { POSTGRES_PASSWORD: made-for-the-test }
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 1s, timeout: 30s, retries: 200 }
    volumes: [data:/var/lib/postgresql/data]
volumes: { data: {} }
`;
/** Nobody reads the archives, and a passphrase would cost a key derivation each time. */
const recipient = "age1g0yku2dkmfttkpazf2ygq7pu9dmsjar64gm3secctfdkth380sfq74u8v0";

const host = await DockerInNamespace.create(`many-backups-${process.pid}`);
const burners: Bun.Subprocess[] = [];
const cleanUp = () => {
  for (const burner of burners) burner.kill();
  return host.destroy();
};
const finish = cleanUpOnInterrupt(cleanUp);
const [project, backups] = [join(host.directory, "shop"), join(host.directory, "backups")];
const run = (...args: string[]) => wherry(host, args, { cwd: project, timeoutMs: 600_000 });
const sql = (statement: string) =>
  run("exec", "-n", "shop", "deploy/db", "--", "psql", "-Upostgres", "-Atc", statement);

try {
  await host.startDocker();
  await loadImages(host, { "postgres:15": "postgres:15" });
  await host.startNode();
  for (const directory of [project, backups]) mkdirSync(directory);
  writeFileSync(join(project, "compose.yaml"), compose);
  await run("deploy");
  await sql("create table orders (id int)");
  while (!values["no-load"] && burners.length < availableParallelism())
    burners.push(Bun.spawn(["sh", "-c", "while :; do :; done"]));
  for (let count = 1; count <= Number(values.count); count++) {
    const args = ["backup", "now", "--to", backups, "--recipient", recipient];
    const { code, stderr: output } = await host.client(executable, args, { timeoutMs: 600_000 });
    const freeze = /frozen for [\d.]+ ?m?s/.exec(output)?.[0];
    assert(code === 0 && freeze, `the backup failed, or froze nothing:\n${output}`);
    // This fails if Docker has the container as paused, or if its cgroup is frozen.
    await sql(`insert into orders values (${count})`);
    console.log(`ok ${count}: ${freeze}, load ${loadavg()[0]?.toFixed(1)}`);
  }
  assert.equal((await sql("select count(*) from orders")).trim(), values.count);
  assert.match(await run("get", "pods", "-n", "shop"), /1\/1 +Running +0 /);
  console.log(`${values.count} backups left nothing frozen`);
} catch (error) {
  console.error(host.nodeLog().slice(-4000));
  throw error;
} finally {
  await finish();
}
process.exit(0);
