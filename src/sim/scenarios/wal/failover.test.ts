/** Tests that data which is replaced never continues a database's series, on three servers. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { rfc3339 } from "../../../env/clock.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { continuousBackupAnnotation } from "../../../wherry_api/deploy/databases.ts";
import { walStatusesOf } from "../../../wherry_api/storage/continuous_backup.ts";
import { postgresMountPath } from "../../devices/postgres.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { onSite, type Site, service } from "../failover/site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

async function deployDatabase(site: Site, flag: string) {
  const database = async (namespace = "shop") => {
    await site.until(`the database of ${namespace}`, () => site.running("db", namespace).length === 1);
    const { node, id } = site.running("db", namespace)[0] ?? expect.unreachable();
    const { config } = node.docker.containers.get(id) ?? expect.unreachable();
    return { postgres: node.postgres, directory: node.postgres.directoryOf(config) ?? "" };
  };
  /** Returns a second after the row, once the log has it. */
  const insert = async (row: string) => {
    const { postgres, directory } = await database();
    postgres.commit(directory, row);
    const at = rfc3339(site.sim.clock.now() + 1000);
    await site.sleep(2000);
    postgres.commit(directory);
    await site.sleep(55_000);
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
  return { insert, untilPeriods, rows };
}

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
