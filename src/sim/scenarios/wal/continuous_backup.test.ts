/** Tests continuous backups through the command line, with a simulated PostgreSQL. */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { recordLabel } from "../../../apps/model/record/keys.ts";
import { NodeBackup } from "../../../data/volumes/backup/node_backup.ts";
import { WalArchive } from "../../../data/volumes/wal/archive.ts";
import { rfc3339, sleep } from "../../../env/clock.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { RestartQueue } from "../../../node/short_memory/restart_queue.ts";
import { continuousBackupAnnotation } from "../../../wherry_api/deploy/databases.ts";
import { walStatusesOf } from "../../../wherry_api/storage/continuous_backup.ts";
import { backupStatusOf } from "../../../wherry_api/storage/volume_backup.ts";
import { runWherry } from "../../command_line.ts";
import { postgresMountPath } from "../../devices/postgres.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { SimulatedNode } from "../../node.ts";
import { type Simulation, simulate } from "../../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const labels = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" };

const onClaim = (claimName: string) => ({ persistentVolumeClaim: { claimName } });

function shopObjects(storage: object, claimName = "data") {
  const container = {
    name: "db",
    image: "postgres:17",
    volumeMounts: [{ name: "data", mountPath: postgresMountPath }],
  };
  const podSpec = {
    terminationGracePeriodSeconds: 1,
    nodeSelector: { "kubernetes.io/hostname": "n1" },
    containers: [container],
    volumes: [{ name: "data", ...storage }],
  };
  const claim = {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name: claimName, namespace: "shop" },
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
  };
  const deployment = {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "db", namespace: "shop", labels, annotations: { [continuousBackupAnnotation]: "true" } },
    spec: {
      strategy: { type: "Recreate" },
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: podSpec },
    },
  };
  const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
  return JSON.stringify({
    apiVersion: "v1",
    kind: "List",
    items: [namespace, ...("hostPath" in storage ? [] : [claim]), deployment],
  });
}

function createHost(sim: Simulation, name: string, previous?: SimulatedNode, flags: readonly string[] = []) {
  const { clock } = sim;
  const node = new SimulatedNode(sim, {
    name,
    flags,
    ...(previous && { backups: previous.backups, address: "198.51.100.9" }),
  });
  const { postgres } = node;
  node.docker.addRegistryImage("postgres:17");
  const wherry = async (line: string, code = 0, input = "", isTerminal = false) => {
    // Without a server there may be no other timer, and the clock would jump to the time limit.
    const done = new AbortController();
    void (async () => {
      while (!done.signal.aborted) await sleep(clock, 100, done.signal);
    })();
    const result = await clock
      .complete(
        runWherry(sim, node, line.split(" "), {
          input,
          isTerminal,
          directory: { path: "/srv/shop", files: node.files },
        }),
        900_000,
      )
      .finally(() => done.abort());
    expect(result.code, `${line}: ${result.stdout}${result.stderr}`).toBe(code);
    return result.stdout + result.stderr;
  };
  const until = async <T>(what: string, find: () => T | Promise<T>, limitS = 180): Promise<NonNullable<T>> => {
    for (let waited = 0; waited < limitS; waited++, await clock.advance(1000)) {
      const found = await clock.complete(Promise.resolve(find()), 60_000);
      if (found) return found;
    }
    throw new Error(`timed out waiting for ${what}: ${JSON.stringify(await clock.complete(status(), 60_000))}`);
  };
  const directory = (namespace = "shop") =>
    until("the database", () => {
      const running = [...node.docker.containers.values()].filter(({ state }) => state === "running");
      return running.flatMap(
        ({ config }) => (config.pod.namespace === namespace && postgres.directoryOf(config)) || [],
      )[0];
    });
  const status = async () => walStatusesOf(await node.client.get(namespaceKind, { name: "shop" }))[0];
  const list = (path: string) => clock.complete(node.backups.disk.list(`/mnt/backups${path}`), 60_000);
  const segments = async () => {
    const log = (await list("")).find((one) => one.startsWith("wherry-wal-"));
    return log === undefined ? [] : (await list(`/${log}`)).map((file) => `/mnt/backups/${log}/${file}`);
  };
  return {
    node,
    wherry,
    until,
    directory,
    status,
    list,
    segments,
    start: () => clock.complete(node.start(), 60_000),
    rows: async (namespace?: string) =>
      postgres.read(await directory(namespace)).commits.flatMap(({ row }) => row ?? []),
    /** Returns a second that is after this row, and before the next. */
    async insert(row: string) {
      postgres.commit(await directory(), row);
      await clock.advance(2500);
      return rfc3339(clock.now() - 1000);
    },
    async damage(path = "") {
      const file = await clock.complete(node.backups.disk.open(path, {}), 1000);
      await clock.complete(
        file.write(30, Buffer.from("damage")).finally(() => file.close()),
        1000,
      );
    },
    untilPeriods: (count: number, limitS?: number) =>
      until(
        `${count} periods`,
        async () => {
          const { periods = [] } = (await status()) ?? {};
          return periods.length === count && periods.at(-1)?.to === undefined;
        },
        limitS,
      ),
    recordRelease(app: string, outcome = "deployed") {
      const release = { number: 1, at: rfc3339(clock.now()), user: "", via: "cli", outcome, images: [], changes: [] };
      const metadata = { name: `wherry-project.${app}`, namespace: app, labels: { [recordLabel]: "compose" } };
      const data = { "releases.json": JSON.stringify([release]) };
      return wherry("apply -f -", 0, JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data }));
    },
    cutPower() {
      node.cutPower();
      node.docker.restart();
    },
  };
}

/** The schedule comes first, so the destination has no volume data when the database starts. */
async function startShop(sim: Simulation, storage: object = onClaim("data"), flags = "") {
  const host = createHost(sim, "n1");
  await host.start();
  await host.wherry(`backup schedule @yearly --to /mnt/backups --keep 1${flags}`);
  await sim.clock.advance(20_000);
  await host.wherry("apply -f -", 0, shopObjects(storage));
  await host.insert("first");
  await host.untilPeriods(1);
  return host;
}

test("without a schedule, the built-in backups restore a database to a second", () =>
  simulate(1, async (sim) => {
    const shop = createHost(sim, "n1", undefined, ["--built-in-backups", "on"]);
    shop.node.files.mountPoints = [];
    await shop.start();
    await shop.wherry("apply -f -", 0, shopObjects(onClaim("data")));
    await shop.insert("first");
    await shop.untilPeriods(1);
    const at = await shop.insert("order");
    await shop.insert("mistake");
    await shop.wherry(`restore /var/lib/wherry-backups -n shop --in-place --at ${at} --timeout 0`);
    expect(await shop.rows()).toEqual(["first", "order"]);
  }));

test("a first schedule gets its base at once, and the built-in period stays in the status", () =>
  simulate(1, async (sim) => {
    const shop = createHost(sim, "n1", undefined, ["--built-in-backups", "on"]);
    shop.node.files.mountPoints = ["/mnt/backups"];
    await shop.start();
    await shop.wherry("apply -f -", 0, shopObjects(onClaim("data")));
    await shop.untilPeriods(1);
    await sim.clock.advance(120_000);
    const at = await shop.insert("order");
    await shop.insert("mistake");
    await sim.clock.advance(20_000);
    await shop.wherry("backup schedule @yearly --to /mnt/backups");
    await shop.untilPeriods(2, 65);
    const [builtIn] = (await shop.status())?.periods ?? [];
    expect([builtIn?.from, at, builtIn?.to].toSorted()).toEqual([builtIn?.from, at, builtIn?.to]);
    await shop.wherry(`restore -n shop --in-place --at ${at} --timeout 0`);
    expect(await shop.rows()).toEqual(["order"]);
  }));

test.each([
  ["a volume", undefined],
  ["a bind mount (slow)", { hostPath: { path: "/srv/shop/pgdata", type: "DirectoryOrCreate" } }],
])("%s is forked and restored to a second, and then starts a new series", (_, storage) =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim, storage);
    const at = await shop.insert("order");
    await shop.insert("mistake");
    expect(await shop.wherry(`fork shop past --at ${at} --timeout 0`)).toContain(`the database is at ${at}`);
    expect(await shop.rows("past")).toEqual(["first", "order"]);

    const localTime = rfc3339(sim.clock.now() + 3_600_000).replace("Z", "");
    expect(await shop.wherry(`restore /mnt/backups -n shop --in-place --at ${localTime}`, 1)).toContain(
      "in the future",
    );
    const output = await shop.wherry(`restore /mnt/backups -n shop --in-place --at ${at} --timeout 0`);
    for (const text of [`the data of ${at}`, "and its log", "New writes are not protected"])
      expect(output).toContain(text);
    expect(await shop.rows()).toEqual(["first", "order"]);
    await shop.untilPeriods(2);
    const again = await shop.insert("later");
    await shop.wherry(`fork shop second --at ${again} --timeout 0`);
    expect(await shop.rows("second")).toEqual(["first", "order", "later"]);
    // The forks have written no series.
    expect(new Set((await shop.segments()).map((path) => path.split("/").at(-1)?.slice(0, 16))).size).toBe(2);
  }),
);

test("a restore in place without --at neither replays the log nor takes an extra backup, unless the data is missing", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    expect(await shop.wherry("restore /mnt/backups -n shop --in-place", 1)).toContain("--at 0s");
    await shop.wherry("backup now --to /mnt/backups --volumes");
    await shop.insert("mistake");
    // A new series gives an extra backup that has the mistake.
    shop.node.postgres.change(await shop.directory(), (data) => Object.assign(data.buffer ?? {}, { isDropped: true }));
    await shop.untilPeriods(2);
    const output = await shop.wherry("restore /mnt/backups -n shop --in-place --timeout 0");
    expect(output).toMatch(/Ignoring the extra backups[\s\S]*its log is not replayed/);
    expect(await shop.rows()).toEqual(["first"]);

    await shop.untilPeriods(3);
    await shop.insert("order");
    await sim.clock.advance(60_000);
    const directory = await shop.directory();
    await shop.wherry("scale deployment/db -n shop --replicas 0");
    await sim.clock.advance(20_000);
    await shop.node.files.removeTree(directory);
    await shop.wherry("restore /mnt/backups -n shop --volume data --in-place");
    await shop.wherry("scale deployment/db -n shop --replicas 1");
    expect(await shop.rows()).toEqual(["first", "order"]);
  }));

test.each([
  ["a stop", "stop"],
  ["a removal (slow)", "down"],
])("the last writes before %s can be recovered", (_, command) =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const at = await shop.insert("order");
    await shop.insert("mistake");
    await shop.wherry(`compose -p shop -n shop ${command}`);
    await shop.wherry(`fork shop past --at ${at} --timeout 0`);
    expect(await shop.rows("past")).toEqual(["first", "order"]);
  }),
);

test("a lost server comes back with its last minute, and writes no log until it adopts the backups", () =>
  simulate(1, async (sim) => {
    const old = await startShop(sim);
    await old.insert("order");
    await sim.clock.advance(55_000);
    old.cutPower();
    const before = await old.segments();
    const spare = createHost(sim, "spare", old.node);
    expect(await spare.wherry("restore /mnt/backups")).toContain("and its log");
    await spare.start();
    // The advice for a restore that is stuck must not leave out the log.
    expect(await spare.wherry("get pv -o json")).toMatch(/restore \/mnt\/backups --at\s/);
    expect(await spare.rows()).toEqual(["first", "order"]);
    await sim.clock.advance(60_000);
    expect(await spare.segments()).toEqual(before);
    expect(await spare.status()).toMatchObject({ periods: [], waitsFor: expect.stringContaining("backup adopt") });
    await spare.wherry("backup adopt");
    await spare.untilPeriods(2);
  }));

test("an idle database sends nothing, a power cut continues the series, and a lost segment fails a drill", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    await sim.clock.advance(60_000);
    const idle = await shop.segments();
    await sim.clock.advance(120_000);
    expect(await shop.segments()).toEqual(idle);

    await shop.insert("order");
    shop.cutPower();
    await shop.start();
    await shop.until(
      "the next segment",
      async () => (await shop.node.backups.disk.list(idle[0]?.replace(/\/[^/]*$/, "") ?? "")).length > idle.length,
    );
    await shop.untilPeriods(1);
    expect(await shop.wherry("backup drill shop")).toContain("the database is at");
    await sim.clock.complete(shop.node.backups.disk.remove(idle.at(-1) ?? ""), 1000);
    expect(await shop.wherry("backup drill shop", 1)).toMatch(/the segment \w{24} .* is missing/);
    await shop.until("the alert", async () => (await shop.status())?.problem?.reason === "ContinuousBackupDamaged");
  }));

test.each([
  ["damaged", "backup drill shop", 1],
  ["damaged", "backup verify /mnt/backups", 1],
  ["missing", "backup verify /mnt/backups", 1],
  ["damaged", "fork shop copy --at TIME --timeout 0", 2],
  ["damaged", "restore /mnt/backups -n shop --in-place --at TIME", 1],
])("a segment that is %s ends the period once %j has met it, and a new base follows (slow)", (state, command, code) =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const times: string[] = [];
    for (const row of ["kept", "behind", "later"]) {
      times.push(await shop.insert(row));
      await sim.clock.advance(55_000);
    }
    const [, behind = "", later = ""] = times;
    const path = (await shop.segments()).at(-2) ?? "";
    if (state === "damaged") await shop.damage(path);
    else await sim.clock.complete(shop.node.backups.disk.remove(path), 1000);
    expect(await shop.wherry(command.replace("TIME", later), code)).toContain("segment");
    expect(await shop.rows()).toEqual(["first", "kept", "behind", "later"]);

    await shop.untilPeriods(2, 120);
    const { periods, problem } = (await shop.status()) ?? expect.unreachable();
    expect((periods[0]?.to ?? later) < behind).toBe(true);
    expect(problem?.reason).toBe("ContinuousBackupDamaged");
    expect(await shop.wherry("backup drill shop")).toContain("the database is at");
    // The next listing has the damaged file again.
    await shop.wherry("backup schedule @yearly --to /mnt/backups");
    await sim.clock.advance(120_000);
    expect((await shop.status())?.periods.map(({ to }) => to !== undefined && to < behind)).toEqual([true, false]);
  }),
);

test("a database that waits for its turn to start is not behind", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    using _ = spyOn(RestartQueue.prototype, "request").mockReturnValue({ state: "waiting" });
    shop.node.docker.restart();
    await sim.clock.advance(400_000);
    expect(await shop.wherry("get pods -n shop")).toContain("WaitingToStart");
    expect((await shop.status())?.problem).toBeUndefined();
  }));

test.each([
  ["an unmounted share", "mount it"],
  ["a feeder that prints nonsense", "printed no segment"],
  ["a feeder that stalls", "did not answer"],
])("%s ends the period and raises the alert, and a full buffer leaves a gap (slow)", (fault, cause) =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const { postgres, backups } = shop.node;
    postgres.maxBuffered = 2;
    if (fault.includes("share")) backups.state = "unmounted";
    else postgres.feederFault = fault.includes("stalls") ? "" : "../x 1\n";
    await shop.insert("order");
    const { problem, periods } = await shop.until(
      "the alert",
      async () => (await shop.status())?.problem && shop.status(),
      420,
    );
    expect(problem).toMatchObject({ reason: "ContinuousBackupBehind", message: expect.stringContaining(cause) });
    expect(periods[0]?.to).toBeString();
    expect(await shop.wherry("backup schedule")).toContain(cause);

    for (const _ of [1, 2, 3]) postgres.closeSegment(await shop.directory());
    const inGap = await shop.insert("in the gap");
    [backups.state, postgres.feederFault] = ["mounted", undefined];
    await shop.untilPeriods(2, 300);
    expect((await shop.status())?.problem).toBeUndefined();
    expect(await shop.wherry(`fork shop gap --at ${inGap} --timeout 0`)).toContain("is outside the periods");
    expect(await shop.rows("gap")).toEqual(["first", "order"]);
    const restore = `restore /mnt/backups -n shop --in-place --at ${inGap} --timeout 0`;
    expect(await shop.wherry(restore, 1, "no\n", true)).toContain(`${inGap} cannot be recovered`);
    expect(await shop.rows()).toContain("in the gap");
    await shop.wherry(restore);
    expect(await shop.rows()).toEqual(["first", "order"]);
  }),
);

test.each(["the shipper", "backup verify (slow)"])("the loss of the newest segment is noticed by %s", (finder) =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const before = await shop.segments();
    const at = await shop.insert("order");
    while ((await shop.segments()).length === before.length) await sim.clock.advance(1000);
    await sim.clock.advance(2000);
    const newest = (await shop.segments()).at(-1) ?? "";
    await sim.clock.complete(shop.node.backups.disk.remove(newest), 1000);
    if (finder !== "the shipper") expect(await shop.wherry("backup verify /mnt/backups", 1)).toContain("DAMAGED");
    await shop.until("the alert", async () => (await shop.status())?.problem?.reason === "ContinuousBackupDamaged", 70);
    expect(((await shop.status())?.periods[0]?.to ?? at) < at).toBe(true);
    await shop.untilPeriods(2);
  }),
);

test("a full destination names the command that frees it, which keeps a base and takes a new one", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const { postgres, backups } = shop.node;
    await shop.wherry("backup now");
    await shop.insert("x".repeat(200_000));
    for (const _ of Array(30)) {
      postgres.closeSegment(await shop.directory());
      await sim.clock.advance(2000);
    }
    backups.disk.capacityBytes = backups.disk.usedBytes();
    await shop.insert("order");
    const advice = /log of continuous backups takes [\d.]+ ?M\w* there. .*: wherry backup free/;
    expect(await shop.wherry("backup now", 1)).toMatch(advice);
    await shop.until("the cause", async () => advice.test((await shop.status())?.waitsFor ?? ""));

    const before = await shop.segments();
    expect(await shop.wherry("backup free", 2)).toMatch(/shop\/db loses the period from .* use --yes/s);
    await shop.wherry("backup free", 1, "no\n", true);
    await shop.wherry("scale deployment db -n shop --replicas 0");
    await sim.clock.advance(5000);
    expect(await shop.wherry("backup free --yes")).toContain("shop/db keeps its log");
    expect(await shop.segments()).toEqual(before);
    await shop.wherry("scale deployment db -n shop --replicas 1");
    await sim.clock.advance(5000);

    // The freed space takes the new log, but no base.
    const full = spyOn(NodeBackup.prototype, "save").mockRejectedValue(new Error("there is no space left"));
    const maintain = spyOn(NodeBackup.prototype, "maintain");
    const failure = await shop.wherry("backup free --yes", 1).finally(() => full.mockRestore());
    const hasPruned = maintain.mock.calls.some(([{ prune }]) => prune);
    maintain.mockRestore();
    expect(hasPruned).toBe(true);
    expect(failure).toMatch(/NOT protected, because the base backup of shop\/db has failed: .*no space left/);
    expect(await shop.wherry("backup drill shop")).toContain("the database is at");

    expect(await shop.wherry("backup free --yes")).toContain("shop/db can be recovered to any second from");
    expect((await shop.status())?.problem).toBeUndefined();
    expect(await shop.wherry("backup verify /mnt/backups")).toContain("shop/db: intact");
    await shop.wherry(`fork shop copy --at ${await shop.insert("later")} --timeout 0`);
    expect((await shop.rows("copy")).slice(2)).toEqual(["order", "later"]);
  }));

test("a database's backlog does not fill the space that was freed", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const { postgres } = shop.node;
    await shop.insert("x".repeat(200_000));
    const closeSegments = async () => {
      for (const _ of Array(10)) postgres.closeSegment(await shop.directory());
      await sim.clock.advance(5000);
    };
    await closeSegments();
    const before = await shop.segments();
    // An upload that has passed the shipper's check lands after the deletion.
    const { write } = WalArchive.prototype;
    const slow = spyOn(WalArchive.prototype, "write").mockImplementation(async function (this: WalArchive, ...args) {
      await sleep(sim.clock, 3000);
      return write.apply(this, args);
    });
    try {
      await closeSegments();
      await shop.wherry("backup free --yes");
    } finally {
      slow.mockRestore();
    }
    const ofOldSeries = (await shop.segments()).filter((file) => file.startsWith(before[0]?.slice(0, -69) ?? ""));
    expect(ofOldSeries).toEqual(before.filter((file) => ofOldSeries.includes(file)));
    expect(ofOldSeries).not.toEqual([]);
    expect((await shop.status())?.problem).toBeUndefined();
    expect(await shop.wherry("backup verify /mnt/backups")).toContain("shop/db: intact");
  }));

test("within seconds of a start on other data, status says that new writes are not protected", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    await sim.clock.advance(31_000 - (sim.clock.now() % 15_000));
    await shop.wherry("apply -f -", 0, shopObjects(onClaim("other"), "other"));
    await sim.clock.advance(3000);
    await shop.until("the new period", async () => {
      const { periods = [], waitsFor } = (await shop.status()) ?? {};
      if (periods.length === 1) expect([periods[0]?.to, waitsFor]).toEqual([expect.any(String), expect.any(String)]);
      return periods.length === 2;
    });
  }));

test("a finished release gets an extra backup, which leaves the schedule as it is (slow)", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const archives = async () => (await shop.list("")).filter((name) => name.endsWith(".age"));
    const before = await archives();
    const schedule = await shop.wherry("backup schedule");
    await shop.recordRelease("shop", "unfinished");
    await sim.clock.advance(330_000);
    expect(await archives()).toEqual(before);
    await shop.recordRelease("shop");
    await sim.clock.advance(60_000);
    expect((await archives()).slice(before.length)).toEqual([expect.stringContaining("-extra")]);
    const report = await shop.wherry("backup schedule");
    expect(report).toContain(/^last: .*/m.exec(schedule)?.[0] ?? "the last backup");
    expect(report).toContain("also keep seven days");
    expect(report).not.toContain("Kept beyond the policy");
  }));

test("a time between a deploy and its extra backup belongs to the new release (slow)", () =>
  simulate(1, async (sim) => {
    const shop = createHost(sim, "n1");
    await shop.start();
    await shop.wherry("backup schedule @yearly --to /mnt/backups");
    const deploy = (level: string) => {
      const db = { image: "postgres:17", environment: { PGDATA: postgresMountPath }, volumes: ["data:/pgdata"] };
      const services = { db, worker: { image: "nginx:1", environment: { level } } };
      const file = JSON.stringify({ name: "shop", services, volumes: { data: {} } });
      void shop.node.files.writeFile("/srv/shop/compose.yaml", Buffer.from(file), 0o644);
      return shop.wherry("deploy --continuous-backup");
    };
    await deploy("1");
    await shop.untilPeriods(1, 400);
    const before = await shop.insert("order");
    await deploy("2");
    const after = await shop.insert("migrated");
    const plan = (at: string) => shop.wherry(`restore /mnt/backups -n shop --in-place --dry-run --at ${at}`);
    expect(await plan(before)).toContain("from release 1");
    expect(await plan(after)).not.toContain("from release 1");
    expect(await shop.wherry(`fork shop before --at ${before} --timeout 0`)).not.toContain("release 2");
    expect(await shop.wherry(`fork shop after --at ${after} --timeout 0`)).toMatch(/runs release 1.*release 2/);
  }));

test("an undelete starts a new series, and a time before the deletion can still be reached (slow)", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const before = await shop.insert("order");
    await shop.insert("last");
    await sim.clock.advance(55_000);
    await shop.wherry("delete namespace shop");
    await sim.clock.advance(30_000);
    await shop.wherry("undelete namespace shop");
    expect(await shop.rows()).toEqual(["first", "order", "last"]);
    await shop.untilPeriods(2);
    const after = await shop.insert("undeleted");
    await shop.wherry(`fork shop before --at ${before} --timeout 0`);
    await shop.wherry(`fork shop after --at ${after} --timeout 0`);
    expect(await shop.rows("before")).toEqual(["first", "order"]);
    expect(await shop.rows("after")).toEqual(["first", "order", "last", "undeleted"]);
  }));

/** Moves the database to a new claim, as a major upgrade does. Returns a second before that. */
async function upgrade(sim: Simulation, shop: Awaited<ReturnType<typeof startShop>>) {
  const at = await shop.insert("order");
  await shop.insert("last");
  await sim.clock.advance(55_000);
  await shop.wherry("apply -f -", 0, shopObjects(onClaim("data-pg18"), "data-pg18"));
  await shop.wherry("delete pvc data -n shop");
  await shop.untilPeriods(2);
  await shop.insert("upgraded");
  return at;
}

test("a time before an upgrade is forked, and restored in place beside the new volume (slow)", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const at = await upgrade(sim, shop);
    expect(await shop.wherry("restore /mnt/backups -n shop --in-place --at 0s --dry-run")).not.toContain("--volume");
    await shop.wherry(`fork shop past --at ${at} --timeout 0`);
    expect(await shop.rows("past")).toEqual(["first", "order"]);

    const output = await shop.wherry(`restore /mnt/backups -n shop --in-place --at ${at} --timeout 0`);
    expect(output).toMatch(/keeps it until you roll the app back.*the volume data-pg18/);
    expect(await shop.rows()).toEqual(["upgraded"]);
    await shop.wherry("apply -f -", 0, shopObjects(onClaim("data")));
    await shop.untilPeriods(3);
    expect(await shop.rows()).toEqual(["first", "order"]);
  }));

test("a server without the archives' key forks to a second, but not to one before an upgrade (slow)", () =>
  simulate(1, async (sim) => {
    const recipient = "age1g0yku2dkmfttkpazf2ygq7pu9dmsjar64gm3secctfdkth380sfq74u8v0";
    const shop = await startShop(sim, undefined, ` --recipient ${recipient}`);
    await shop.wherry(`fork shop past --at ${await shop.insert("early")} --timeout 0`);
    expect(await shop.rows("past")).toEqual(["first", "early"]);
    const at = await upgrade(sim, shop);
    expect(await shop.wherry(`fork shop older --at ${at} --timeout 0`, 2)).toContain("as before a major upgrade");
  }));

test("an extra backup saves another app only if that was deployed since its last copy (slow)", () =>
  simulate(1, async (sim) => {
    const shop = await startShop(sim);
    const blog = shopObjects(onClaim("data")).replaceAll("shop", "blog").replace(continuousBackupAnnotation, "other");
    await shop.wherry("apply -f -", 0, blog);
    shop.node.postgres.commit(await shop.directory("blog"), "post");
    const lastCopyAfterDeploy = async () => {
      await shop.recordRelease("shop");
      await sim.clock.advance(100_000);
      const { items } = await sim.clock.complete(shop.node.client.list(persistentVolumeKind), 60_000);
      return items.filter(({ spec }) => spec.claimRef?.namespace === "blog").map(backupStatusOf)[0]?.lastGood?.backup;
    };
    const first = await lastCopyAfterDeploy();
    expect(first).toContain("-extra");
    expect(await lastCopyAfterDeploy()).toBe(first);
    await shop.recordRelease("blog");
    const second = await lastCopyAfterDeploy();
    expect(second).not.toBe(first);
    expect(await lastCopyAfterDeploy()).toBe(second);

    expect(await shop.wherry("fork blog copy --at 0s --timeout 0")).toContain(`Restoring ${second}`);
    shop.cutPower();
    const spare = createHost(sim, "spare", shop.node);
    expect(await spare.wherry("restore /mnt/backups")).not.toContain("WARNING");
    await spare.start();
    expect([await spare.rows(), await spare.rows("blog")]).toEqual([["first"], ["post"]]);
  }));

test("a new server starts on the data before a damaged segment, and status says so (slow)", () =>
  simulate(1, async (sim) => {
    const old = await startShop(sim);
    const afterKept = await old.insert("kept");
    await sim.clock.advance(55_000);
    await old.insert("lost");
    await sim.clock.advance(55_000);
    expect(await old.wherry("backup verify /mnt/backups")).toContain("shop/db: intact, to any second");
    old.cutPower();
    await old.damage((await old.segments()).at(-1));
    const spare = createHost(sim, "spare", old.node);
    expect(await spare.wherry("backup verify /mnt/backups", 1)).toMatch(
      /DAMAGED: it has the unreadable segment .* Later writes need a new base: wherry backup now/,
    );
    await spare.wherry("restore /mnt/backups");
    await spare.start();
    expect(await spare.rows()).toEqual(["first", "kept"]);
    await sim.clock.advance(20_000);
    expect(await spare.wherry("status", 1)).toMatch(/restored without its later writes: the segment \w+ .* is damaged/);
    await spare.wherry("backup adopt");
    await spare.untilPeriods(2);
    expect(((await spare.status())?.periods[0]?.to ?? afterKept) < afterKept).toBe(true);
  }));

test("until a new series has a base, status and a new server's restore say what is not protected (slow)", () =>
  simulate(1, async (sim) => {
    const old = await startShop(sim);
    old.node.postgres.change(await old.directory(), (data) => Object.assign(data.buffer ?? {}, { isDropped: true }));
    await old.until("the gap", async () => (await old.status())?.waitsFor?.includes("base"));
    expect(await old.wherry("status")).toContain("New writes are NOT protected until its next base backup");
    old.cutPower();
    expect(await createHost(sim, "spare", old.node).wherry("restore /mnt/backups")).toContain("cannot be replayed");
  }));
