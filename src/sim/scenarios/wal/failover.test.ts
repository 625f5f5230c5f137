/** Tests that a switchover continues a database's series, and that replaced data never does, on three servers. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { rfc3339 } from "../../../env/clock.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { continuousBackupAnnotation } from "../../../wherry_api/deploy/databases.ts";
import { walStatusesOf } from "../../../wherry_api/storage/continuous_backup.ts";
import { postgresMountPath } from "../../devices/postgres.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { onSite, type Site, service } from "../failover/site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

async function deployDatabase(site: Site, flag: string) {
  const database = async (namespace = "shop") => {
    await site.until(`the database of ${namespace}`, () => site.running("db", namespace).length === 1);
    const { node, id } = site.running("db", namespace)[0] ?? expect.unreachable();
    const { config } = node.docker.containers.get(id) ?? expect.unreachable();
    return { postgres: node.postgres, directory: node.postgres.directoryOf(config) ?? "" };
  };
  /** Returns a second after the row. By default, the log has the row by then. */
  const insert = async (row: string, waitMs = 55_000) => {
    const { postgres, directory } = await database();
    postgres.commit(directory, row);
    const at = rfc3339(site.sim.clock.now() + 1000);
    await site.sleep(2000);
    postgres.commit(directory);
    await site.sleep(waitMs);
    return at;
  };
  const untilPeriods = (count: number) =>
    site.until(
      `${count} periods`,
      async () => {
        const namespace = await site.api.client.get(namespaceKind, { name: "shop" }).catch(() => undefined);
        const { periods = [] } = (namespace && walStatusesOf(namespace)[0]) ?? {};
        return periods.length === count && periods.at(-1)?.to === undefined;
      },
      600_000,
    );

  const rows = async (namespace?: string) => {
    const { postgres, directory } = await database(namespace);
    return postgres.read(directory).commits.flatMap(({ row }) => row ?? []);
  };

  await site.writeCompose({ db: service({ volumes: [`data:${postgresMountPath}`] }) }, { data: {} });
  await site.only(site.nodes[0], () => site.mustRun(`deploy ${flag} --host db=shop.example.com`));
  await site.mustRun(`annotate deployment db -n shop ${continuousBackupAnnotation}=true`);
  await site.mustRun("backup schedule @yearly --to /mnt/backups");
  await untilPeriods(1);
  const stored = async () => {
    const { disk } = site.api.backups;
    const log = `/mnt/backups/${(await disk.list("/mnt/backups")).find((one) => one.startsWith("wherry-wal-"))}`;
    return (await disk.list(log)).map((file) => ({ series: file.slice(0, 16), name: file.slice(17, 41) }));
  };
  return { insert, untilPeriods, rows, stored };
}

const holderOf = (site: Site) => site.running("db")[0]?.node ?? expect.unreachable();

async function moveToStandby(site: Site) {
  await site.until("the standby", () => site.isArmed());
  const [volume = expect.unreachable()] = await site.volumes();
  return site.mustRun(`volume move ${volume.spec.claimRef?.name} -n shop --to ${replicaRecordOf(volume)?.standby}`);
}

test("every planned move flushes the log and continues its series, also if the flush hangs (slow)", () =>
  onSite(async (site) => {
    const { insert, untilPeriods, rows, stored } = await deployDatabase(site, "--failover");
    const moves: Record<string, (holder: SimulatedNode) => Promise<unknown>> = {
      move: () => moveToStandby(site),
      drain: ({ name }) =>
        site.mustRun(`drain ${name} --ignore-daemonsets`).then(() => site.mustRun(`uncordon ${name}`)),
      reboot: (holder) => site.shutDown(holder).then(() => site.powerOn()),
    };
    const written = [] as string[];
    const times = new Map<string, string[]>();
    const write = async (row: string, waitMs?: number) => {
      written.push(row);
      times.set(await insert(row, waitMs), [...written]);
    };
    for (const [name, move] of Object.entries(moves)) {
      const tookMs: number[] = [];
      for (const state of ["working", "hung"] as const) {
        await site.until("the standby", () => site.isArmed());
        await write(`${name}-${state}`, 0);
        const holder = holderOf(site);
        const before = await stored();
        const startMs = site.sim.clock.now();
        holder.postgres.feederFault = state === "hung" ? "" : undefined;
        const moving = move(holder);
        await site.until("the stop", () => !site.running("db").some(({ node }) => node === holder));
        tookMs.push(site.sim.clock.now() - startMs);
        if (state === "working") expect((await stored()).length, name).toBeGreaterThan(before.length);
        times.set(rfc3339(site.sim.clock.now()), [...written]);
        await moving;
        holder.postgres.feederFault = undefined;
        await write(`after-${name}-${state}`);
        expect(holderOf(site)).not.toBe(holder);
        await untilPeriods(1);
      }
      expect(tookMs[1], name).toBeLessThan((tookMs[0] ?? 0) + 5500);
    }
    // Only the present holder can flush this row for the fork.
    await moveToStandby(site);
    await site.sleep(20_000);
    await write("last", 0);
    expect(new Set((await stored()).map(({ series }) => series)).size).toBe(1);
    for (const [index, [at, expected]] of [...times].reverse().slice(0, 7).entries()) {
      expect(await site.mustRun(`fork shop f${index} --at ${at} --timeout 0 --ignore-memory`)).not.toContain("outside");
      expect(await rows(`f${index}`), at).toEqual(expected);
    }
  }));

test("two switchovers without a stored segment between them start a series (slow)", () =>
  onSite(async (site) => {
    const { untilPeriods } = await deployDatabase(site, "--failover");
    site.api.backups.state = "unmounted";
    await moveToStandby(site);
    await moveToStandby(site);
    site.api.backups.state = "mounted";
    await untilPeriods(2);
  }));

test("a failover and a rollback to a snapshot each start a series, and every period has its own history (slow)", () =>
  onSite(async (site) => {
    const [n1] = site.nodes;
    const { insert, untilPeriods, rows } = await deployDatabase(site, "--failover");
    await site.until("the standby", () => site.isArmed());
    const first = await insert("first");

    site.powerOff(n1);
    await untilPeriods(2);
    const claim = (await site.volumes())[0]?.spec.claimRef?.name;
    await site.mustRun(`volume snapshot create ${claim} before -n shop`);
    const undone = await insert("undone");
    await site.mustRun(`volume rollback ${claim} before -n shop`);
    await untilPeriods(3);
    const last = await insert("last");

    const histories = { a: [first, "first"], b: [undone, "first,undone"], c: [last, "first,last"] };
    for (const [fork, [at, expected]] of Object.entries(histories)) {
      await site.mustRun(`fork shop ${fork} --at ${at} --timeout 0 --ignore-memory`);
      expect((await rows(fork)).join()).toBe(expected ?? "");
    }
  }));

test("the volume of a deleted node is restored with its log, and starts a series on another node (slow)", () =>
  onSite(async (site) => {
    const { insert, untilPeriods, rows } = await deployDatabase(site, "--no-failover");
    await insert("order");
    site.powerOff(site.nodes[0]);
    await site.sleep(60_000);
    await site.mustRun("delete node n1");
    expect(await site.mustRun("restore /mnt/backups -n shop --in-place")).toContain("and its log");
    expect(await rows()).toEqual(["order"]);
    await untilPeriods(2);
  }));
