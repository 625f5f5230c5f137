/**
 * Ships and replays the log of a real PostgreSQL. The tests share one history, so they run in order. Those that are not
 * slow run each script once, and must also pass without the others.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { sleep } from "../../../env/clock.ts";
import { realClock as clock } from "../../../env/real/clock.ts";
import { realDisk as disk } from "../../../env/real/fs/disk.ts";
import { realRandom as random } from "../../../env/real/random.ts";
import type { ObservedContainer } from "../../../node/container/runtime.ts";
import { repositoryName } from "../repository/repository.ts";
import { describeProgress } from "../restore/progress.ts";
import { Conversation } from "./conversation.ts";
import { NodeShipping, type NodeShippingEffects } from "./node_shipping.ts";
import type { Assignment, Replay, WalBase } from "./operations.ts";
import { asOwner, hasPostgres, run, startProcess, TestPostgres } from "./postgres.test_support.ts";
import { type ReplayContainers, replayLog } from "./replay/replay.ts";
import { feederCommand } from "./scripts.ts";

describe.skipIf(!hasPostgres)("the log of a real database (needs PostgreSQL)", () => {
  let root = "";
  let server: TestPostgres;
  let assignment: Assignment;
  let shipping: NodeShipping;
  let wal: WalBase;
  let roomBytes = 2 ** 33;
  let destinationRoomBytes = 2 ** 33;
  const progress: string[] = [];
  const stopped = new AbortController();
  const warnings = [] as string[];
  const times = { inBase: "", beforeTable: "", beforeDatabase: "" };
  const log: NodeShippingEffects["log"] = {
    debug() {},
    info() {},
    error() {},
    with: () => log,
    warn: (_, fields) => void warnings.push(JSON.stringify(fields)),
  };
  const effects = { clock, disk, random, log, httpClient: { fetch: () => Promise.reject(new Error("no network")) } };

  const until = async (condition: () => unknown) => {
    while (!(await condition())) await sleep(clock, 100);
  };
  const state = () => shipping.sync({ assignments: [assignment], removals: [] })[0];
  /** Starts a new shipper, as for a new pod, and returns the series that it confirms. */
  const reassign = async () => {
    shipping.sync({ assignments: [], removals: [] });
    await until(() => state()?.confirmed);
    assignment = { ...assignment, series: state()?.confirmed?.series };
    return assignment.series;
  };
  const flush = async (series = wal.series) => {
    const listing = await shipping.list({ repository: assignment.repository, series }, stopped.signal);
    expect(listing.flushProblem).toBeUndefined();
    return listing;
  };
  const nextSecond = async () => {
    await sleep(clock, 1050 - (clock.now() % 1000));
    return new Date(clock.now() - (clock.now() % 1000)).toISOString();
  };
  const insert = (count: number) => server.sql(`insert into orders select generate_series(1, ${count})`);
  const logDirectory = () => `${root}/backups/${repositoryName("secret").replace("volumes", "wal")}`;
  const files = () =>
    readdirSync(logDirectory())
      .filter((name) => name.startsWith(wal.series))
      .sort();

  async function recover(options: Partial<Replay>, query: string) {
    const copy = new TestPostgres(`${root}/stage`);
    const restage = () => run("sh", "-c", 'rm -rf "$2" && cp -a "$1" "$2"', "sh", `${root}/base`, copy.directory);
    const containers: ReplayContainers = {
      async run({ command, directory }, work) {
        const stream = startProcess([...asOwner, ...command], directory);
        return work(stream).finally(() => [stream.close(), stream.exitCode][1]);
      },
    };
    await restage();
    const replayed = await replayLog(
      { ...effects, containers, files: { kindOf: async () => "directory" }, findImage: async () => "postgres" },
      {
        repository: assignment.repository,
        root: copy.directory,
        restage,
        signal: stopped.signal,
        report: (one) => void progress.push(describeProgress(one)),
        replay: { wal, backup: "the-base", time: "", ...options },
      },
    );
    expect(readdirSync(copy.directory).filter((name) => /wherry|signal/.test(name))).toEqual([]);
    await copy.start("max_prepared_transactions=5");
    try {
      await run(
        "pg_amcheck",
        "-h",
        copy.directory,
        "-U",
        "app",
        "--install-missing",
        "--heapallindexed",
        "-s",
        "public",
        "--no-strict-names",
        "postgres",
      );
      return { ...replayed, answer: await copy.sql(query) };
    } finally {
      await copy.stop();
    }
  }

  beforeAll(async () => {
    root = mkdtempSync(`${tmpdir()}/wherry-wal-`);
    chmodSync(root, 0o777);
    mkdirSync(`${root}/backups/${repositoryName("secret")}`, { recursive: true });
    writeFileSync(`${root}/backups/${repositoryName("secret")}/config`, "");
    server = new TestPostgres(`${root}/data`);
    await server.initialize();
    await server.start("max_connections=500", "max_prepared_transactions=5");
    // Safe cast: only these fields are read.
    const container = { id: "c", pod: { uid: "p" }, name: "db", state: "running" } as ObservedContainer;
    const runtime: NodeShippingEffects["runtime"] = {
      list: async () => ({ sandboxes: [], containers: [container] }),
      exec: async (_, { command }) => startProcess(command, server.directory),
    };
    const roomOf: NodeShippingEffects["roomOf"] = async ({ path }) => (path ? destinationRoomBytes : roomBytes);
    shipping = new NodeShipping({ ...effects, runtime, roomOf }, stopped.signal);
    assignment = {
      database: "shop/db",
      podUid: "p",
      container: "db",
      image: "postgres",
      isEnded: false,
      repository: { to: `${root}/backups`, password: "secret" },
      mounts: [{ mountPath: server.directory, subPath: "", saved: { item: "data", place: "here", location: {} } }],
    };
  }, 600_000);

  afterAll(async () => {
    stopped.abort();
    await server.stop();
    rmSync(root, { recursive: true, force: true });
  }, 600_000);

  test("the feeder sees without a query whether the log has changed", async () => {
    const stream = startProcess(feederCommand, server.directory);
    const feeder = new Conversation(stream, clock, stopped.signal);
    for (let line = 0; line < 4; line++) await feeder.line();
    await feeder.ask("reset none");
    await until(async () => (await feeder.ask("changed")) === "no");
    await server.sql("create table written (n int)");
    expect(await feeder.ask("changed")).toBe("yes");
    feeder.close();
  });

  test("a frozen copy becomes a base, and the log after it is stored without holes", async () => {
    await server.sql("create table orders (n int)", "create index on orders (n)", "create database other");
    await server.sql("alter system set work_mem = '7MB'");
    await reassign();
    await insert(10);
    const finish = shipping.beginBase("data", `${root}/backups/`);
    expect(shipping.beginBase("data", "/elsewhere")).toBeUndefined();
    await server.copyFrozen(`${root}/base`);
    const capturedAtMs = clock.now();
    await insert(1);
    times.inBase = await nextSecond();
    await insert(4);
    wal = (await finish?.(capturedAtMs)) ?? expect.unreachable(warnings.join());
    await insert(20_000);
    await server.sql("begin", "insert into orders values (0)", "prepare transaction 'open'");
    // This gives the script a file that is no segment.
    await server.sql("select pg_backup_start('x', true)", "select pg_backup_stop()").catch(() => undefined);
    await server.sql("create table lost as select 1");
    times.beforeTable = await nextSecond();
    await server.sql("drop table lost");
    await insert(35);
    times.beforeDatabase = await nextSecond();
    await server.sql("drop database other");
    await insert(50);
    expect((await flush()).runs).toHaveLength(1);
    await until(() => readdirSync(`${server.directory}/wherry_wal`).sort().join() === "allowance,archive,head");
  });

  const orders = "select count(*) from orders";

  test("a target in the base's last segment (slow)", async () => {
    expect(await recover({ at: times.inBase }, orders)).toMatchObject({
      answer: "11",
      time: times.inBase.replace(".000", ""),
    });
  });

  test("the second before a table is dropped, with a prepared transaction and the owner's settings", async () => {
    const query = `select (${orders}), (select count(*) from lost), (select gid from pg_prepared_xacts), current_setting('work_mem')`;
    expect((await recover({ at: times.beforeTable }, query)).answer).toBe("20015|1|open|7MB");
  });

  test("the second before a database is dropped keeps that database, and the last order (slow)", async () => {
    const query = `select (${orders}), (select datconnlimit from pg_database where datname = 'other')`;
    expect((await recover({ at: times.beforeDatabase }, query)).answer).toBe("20050|-1");
  });

  test("a target after the last commit gives the end of the log (slow)", async () => {
    const { answer, time, logEnd, lastCommit } = await recover({ at: "2999-01-01T00:00:00Z" }, orders);
    expect([answer, time]).toEqual(["20100", logEnd]);
    expect(progress.at(-1)).toMatch(/^replaying the log, now at \S+Z \(\d+%\)$/);
    expect(Date.parse(lastCommit ?? "")).toBeGreaterThanOrEqual(Date.parse(times.beforeDatabase));
  });

  test("a missing, cut or swapped segment is named, and the replay stops before it (slow)", async () => {
    const [file = "", next = ""] = files()
      .filter((one) => one.slice(17, 41) > wal.segment)
      .slice(1);
    const path = `${logDirectory()}/${file}`;
    const name = file.slice(17, 41);
    const content = readFileSync(path);
    rmSync(path);
    const stopped = (state: string) => ({
      answer: "15",
      damagedSegment: name,
      problem: expect.stringContaining(`${name} of the series ${wal.series} is ${state}`),
    });
    expect(await recover({}, orders)).toMatchObject(stopped("missing"));
    writeFileSync(path, content.subarray(0, -1));
    expect(await recover({}, orders)).toMatchObject(stopped("damaged"));
    writeFileSync(path, readFileSync(`${logDirectory()}/${next}`));
    expect(await recover({ at: times.beforeTable }, orders)).toMatchObject(stopped("damaged"));
    writeFileSync(path, content);
  });

  test("a crash, and segments that are archived again, continue the series (slow)", async () => {
    await server.stop();
    const status = `${server.directory}/pg_wal/archive_status`;
    for (const name of readdirSync(status)
      .filter((one) => /^\w{24}\.done$/.test(one))
      .sort()
      .slice(-2))
      renameSync(`${status}/${name}`, `${status}/${name.replace("done", "ready")}`);
    await server.start("max_prepared_transactions=5");
    expect(await reassign()).toBe(wal.series);
    expect(await flush()).toMatchObject({ runs: [{}], conflict: undefined });
  });

  test("a switchover continues the series with its buffer and its shutdown checkpoint (slow)", async () => {
    const count = Number(await server.sql(orders));
    await insert(1);
    const before = await nextSecond();
    shipping.sync({ assignments: [], removals: [] });
    await insert(1);
    await server.stop("fast");
    const during = await nextSecond();
    await run("sh", "-c", 'mv "$1" "$1.old" && cp -a "$1.old" "$1"', "sh", server.directory);
    await server.start("max_prepared_transactions=5");
    await insert(1);
    const saved = { item: "data", place: "there", formerPlace: "here", location: {} };
    assignment = { ...assignment, mounts: [{ mountPath: server.directory, subPath: "", saved }] };
    expect(await reassign()).toBe(wal.series);
    const after = await nextSecond();
    await insert(1);
    expect(await flush()).toMatchObject({ runs: [{}], conflict: undefined });
    for (const [index, at] of [before, during, after].entries())
      expect((await recover({ at }, orders)).answer).toBe(`${count + index + 1}`);
  });

  test("an unmounted share gets nothing, and the buffer is sent when it is back (slow)", async () => {
    renameSync(`${root}/backups`, `${root}/away`);
    mkdirSync(`${root}/backups`);
    await server.sql("insert into orders values (1)", "select pg_switch_wal()");
    await until(() => state()?.problem?.includes("mount it"));
    expect(readdirSync(`${root}/backups`)).toEqual([]);
    renameSync(`${root}/away`, `${root}/backups`);
    expect(await reassign()).toBe(wal.series);
    expect((await flush()).runs).toHaveLength(1);
  });

  test("the log does not fill a disk that the database may be on (slow)", async () => {
    [roomBytes, destinationRoomBytes] = [2 ** 28, 2 ** 28];
    const before = files();
    await server.sql("insert into orders values (1)", "select pg_switch_wal()");
    await until(() => state()?.problem?.includes("nearly full"));
    expect(files()).toEqual(before);
    destinationRoomBytes = 2 ** 33;
    expect(await reassign()).toBe(wal.series);
  });

  test("older data in the same directory starts a new series (slow)", async () => {
    await server.stop();
    await run("sh", "-c", 'find "$2" -mindepth 1 -delete && cp -a "$1/." "$2"', "sh", `${root}/base`, server.directory);
    const before = files();
    await server.start();
    expect(await reassign()).not.toBe(wal.series);
    expect(files()).toEqual(before);
  });

  test("a full buffer fails no archive command, and ends the series (slow)", async () => {
    roomBytes = 0;
    const series = await reassign();
    expect(readFileSync(`${server.directory}/wherry_wal/allowance`, "utf8")).toBe("65536\n");
    shipping.sync({ assignments: [], removals: [] });
    writeFileSync(`${server.directory}/wherry_wal/allowance`, "1\n");
    await server.sql("insert into orders values (1)", "select pg_switch_wal()");
    await until(() => existsSync(`${server.directory}/wherry_wal/dropped`));
    expect(await server.sql("select failed_count from pg_stat_archiver")).toBe("0");
    expect(await reassign()).not.toBe(series);
    expect(warnings.at(-1)).toContain("its buffer was full");
  });

  test("a buffer that exceeds a smaller allowance loses its newest segments (slow)", async () => {
    const series = await reassign();
    shipping.sync({ assignments: [], removals: [] });
    await run("fallocate", "-l", "65M", `${server.directory}/wherry_wal/${"1".repeat(24)}-1`);
    expect(await reassign()).not.toBe(series);
    expect(warnings.at(-1)).toContain("its buffer was full");
  });

  test("after a dropped log, the recycled segments add nothing to the next base (slow)", async () => {
    const compressedKib = async () =>
      Number(await run("sh", "-c", 'cat "$0"/pg_wal/0* | gzip -1 | wc -c', server.directory)) / 1024;
    await server.sql(
      "create table bulk as select gen_random_uuid() from generate_series(1, 100000)",
      "drop table bulk",
    );
    await flush(await reassign());
    const before = await compressedKib();
    assignment = { ...assignment, isEnded: true };
    await reassign();
    assignment = { ...assignment, isEnded: false };
    expect(await compressedKib()).toBeLessThan(before / 10);
    expect((await flush(assignment.series)).runs).toHaveLength(1);
  });

  test("a new tablespace is reported, and the log that needs it is not stored (slow)", async () => {
    const series = await reassign();
    await run(...asOwner, "mkdir", `${root}/space`);
    await server.sql(`create tablespace fast location '${root}/space'`);
    const segment = await server.sql("select pg_walfile_name(pg_switch_wal())");
    const isStored = () => readdirSync(logDirectory()).some((name) => name.match(`^${series}.${segment}`));
    await until(() => state()?.problem ?? isStored());
    expect([state()?.problem, isStored()]).toEqual([expect.stringContaining("tablespace"), false]);
  });

  test("a database that may not ship loses its buffer", async () => {
    const before = await server.sql(orders);
    shipping.sync({ assignments: [], removals: [assignment] });
    await until(() => !existsSync(`${server.directory}/wherry_wal`));
    expect(await server.sql(orders)).toBe(before);
  });
});
