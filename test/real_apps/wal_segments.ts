/**
 * The small segments of continuous backups, with a slow bucket: an import of 1 GB leaves no gap, one write a minute
 * costs little, and a major upgrade keeps the size.
 */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { bytesWritten } from "../../bench/stats.ts";
import { rfc3339 } from "../../src/env/clock.ts";
import { WalStatus } from "../../src/wherry_api/storage/continuous_backup.ts";
import { eventually } from "../e2e/support/command.ts";
import type { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import { UserShell } from "../e2e/support/user_shell.ts";

const [roundTripMs, megabits, linkPort] = [100, 20, 9900];
/** A row takes about 450 bytes, and compresses to half. */
const rows = 2_200_000;
const timeoutMs = 3_600_000;
const Status = z.object({ continuousBackups: z.array(WalStatus) });

const sql = async (shell: UserShell, app: string, input: string, namespace = app) =>
  (await shell.run(`wherry db shell ${app} -n ${namespace} -- -qAt`, { input, timeoutMs })).trim();
const sizesOf = (shell: UserShell, app: string) => sql(shell, app, "SHOW wal_segment_size; SHOW max_wal_size");

async function deploy(shell: UserShell, app: string, major: number, initdbArgs: string): Promise<void> {
  const db = {
    ...{ image: `postgres:${major}`, restart: "always" },
    volumes: [`data:/var/lib/postgresql${major < 18 ? "/data" : ""}`],
    environment: { POSTGRES_PASSWORD: "made-for-the-test", POSTGRES_INITDB_ARGS: initdbArgs },
  };
  const directory = join(shell.host.directory, app);
  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, "compose.yaml"), JSON.stringify({ services: { db }, volumes: { data: {} } }));
  const flags = major < 18 ? "--continuous-backup" : "--allow data:db:version --skip-rehearsal";
  await shell.run(`wherry deploy ${app} ${flags}`);
  await shell.until(`wherry exec ${app}/db -- pg_isready -h 127.0.0.1`, "accepting");
}

/** Waits until new writes are protected. */
function periodsOf(shell: UserShell, app: string) {
  const poll = async () => {
    const { continuousBackups } = Status.parse(JSON.parse((await shell.try("wherry status -o json")).stdout));
    const periods = continuousBackups.find((one) => one.app === app)?.periods ?? [];
    return periods.some(({ to }) => to === undefined) ? periods : Bun.sleep(10_000).then(() => undefined);
  };
  return eventually(`an open period of ${app}`, poll, timeoutMs);
}

/** A process's count includes the children that it has waited for. */
async function writtenBy(shell: UserShell, app: string): Promise<number> {
  const filters = `-f label=io.kubernetes.pod.namespace=${app} -f label=io.kubernetes.container.name=db`;
  const pids = (await shell.run(`docker top $(docker ps -q ${filters}) -o pid,comm`)).match(
    /^\d+(?= +(postgres|bash))/gm,
  );
  return (pids ?? []).reduce((sum, pid) => sum + bytesWritten(Number(pid)), 0);
}

async function writeEveryMinute(shell: UserShell, app: string): Promise<void> {
  const write = () => Promise.all([sql(shell, app, "INSERT INTO visits VALUES (now())"), Bun.sleep(60_000)]);
  await sql(shell, app, "CREATE TABLE visits (at timestamptz); CHECKPOINT");
  await write();
  const [before, minutes] = [await writtenBy(shell, app), 10];
  for (let minute = 0; minute < minutes; minute++) await write();
  const megabytes = ((await writtenBy(shell, app)) - before) / 1e6 / minutes;
  console.log(
    `${app}: one write a minute costs ${megabytes.toFixed(2)} MB, or ${Math.round(megabytes * 43.2)} GB a month`,
  );
}

async function importAndRecover(shell: UserShell): Promise<void> {
  const hashes = [1, 2, 3, 4].map((part) => `sha512(int8send(id * 4::int8 + ${part}))`).join(" || ");
  const query = `COPY (SELECT id, left(encode(${hashes}, 'hex'), 448) FROM generate_series(1, ${rows}) id) TO STDOUT`;
  const dump = String.raw`{
    echo 'CREATE TABLE orders (id int, body text);'; echo 'COPY orders FROM stdin;'
    wherry db shell shop -- -qAt -c "${query}"; echo '\.'; echo 'ALTER TABLE orders ADD PRIMARY KEY (id);'
  } >dump.sql`;
  await shell.run(dump, { timeoutMs });
  const [before, startMs] = [await periodsOf(shell, "shop"), Date.now()];
  const seconds = () => Math.round((Date.now() - startMs) / 1000);
  await shell.run("wherry db import shop dump.sql --yes; rm dump.sql", { timeoutMs });
  const backlog = `wherry exec shop/db -- sh -c 'cd $PGDATA; echo $(du -sm wherry_wal | cut -f1) $(ls pg_wal/archive_status | grep -c ready)'`;
  const [buffered, waiting] = (await shell.run(backlog)).trim().split(" ");
  console.log(`imported in ${seconds()} s, with ${buffered} MiB in the buffer, and ${waiting} segments waiting for it`);

  await sql(shell, "shop", "INSERT INTO orders VALUES (0, 'before')");
  await Bun.sleep(2000);
  const at = rfc3339(Date.now());
  await Bun.sleep(2000);
  await sql(shell, "shop", "INSERT INTO orders VALUES (-1, 'after')");
  const isStored = () => Bun.sleep(10_000).then(async () => /^\d 0\n/.test(await shell.run(backlog)));
  await eventually("the log to be stored", isStored, timeoutMs);
  assert.deepEqual(await periodsOf(shell, "shop"), before, "the import has left a gap");
  console.log(`stored after ${seconds()} s, at ${roundTripMs} ms and ${megabits} Mbit/s`);

  const digest = "SELECT count(*), min(id), sum(hashtext(body)) FROM orders";
  const expected = await sql(shell, "shop", `${digest} WHERE id >= 0`);
  await shell.run(`wherry restore s3://backups/shop -n shop --in-place --at ${at}`, { timeoutMs });
  await shell.until("wherry exec shop/db -- pg_isready -h 127.0.0.1", "accepting");
  assert.equal(await sql(shell, "shop", digest), expected);
  assert.equal(await sizesOf(shell, "shop"), "1MB\n1GB");
  console.log(`restored after ${seconds()} s: ${expected}`);
}

async function check(shell: UserShell): Promise<void> {
  await deploy(shell, "shop", 17, "");
  await deploy(shell, "small", 17, "--data-checksums");
  await deploy(shell, "large", 17, "--wal-segsize=16");
  assert.equal(await sql(shell, "small", "SHOW wal_segment_size; SHOW data_checksums"), "1MB\non");
  assert.equal(await sizesOf(shell, "large"), "16MB\n1GB");
  await shell.run("wherry backup schedule @weekly --to s3://backups/shop --volumes");
  for (const app of ["shop", "small", "large"]) await periodsOf(shell, app);
  const measureAndUpgrade = async (app: string) => {
    await writeEveryMinute(shell, app);
    await deploy(shell, app, 18, "");
    assert.equal(await sizesOf(shell, app), "1MB\n1GB");
    assert.equal(await sql(shell, app, "SELECT count(*) FROM visits"), "11");
    console.log(`${app}: upgraded`);
  };
  const results = await Promise.allSettled([importAndRecover(shell), ...["small", "large"].map(measureAndUpgrade)]);
  const errors = results.flatMap((one) => (one.status === "rejected" ? [one.reason] : []));
  assert.equal(errors.length, 0, `${errors.join("\n")}\n${shell.host.nodeLog().slice(-4000)}`);
}

export const walSegments = {
  name: "wal-segments",
  images: { "postgres:17": "postgres:17", "postgres:18": "postgres:18" },
  async run(host: DockerInNamespace): Promise<boolean> {
    // Importing it installs the store.
    const { S3Server } = await import("../e2e/support/s3_server.ts");
    const server = await S3Server.start({ namespace: host.name, address: "127.0.0.1" });
    const program = [process.execPath, join(import.meta.dirname, "slow_link.ts")];
    const line = [linkPort, new URL(server.access.endpoint).port, roundTripMs, megabits].map(String);
    const link = Bun.spawn(["nsenter", `--net=/var/run/netns/${host.name}`, ...program, ...line]);
    try {
      await server.createBucket("backups");
      const own = { AWS_ENDPOINT_URL: `http://127.0.0.1:${linkPort}`, WHERRY_BACKUP_PASSPHRASE: "made for the test" };
      await check(await UserShell.at(host, { ...server.variables, ...own }));
    } finally {
      link.kill();
      await server.stop();
    }
    console.log("ok wal-segments: no gap after an import, and upgrades give segments of 1 MB");
    return true;
  },
};
