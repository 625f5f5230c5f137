/**
 * Tests how a backup schedule prunes old backups and checks its destination, through the command line on a simulated
 * server.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { runWherry } from "../command_line.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const manifest = `
kind: PersistentVolumeClaim
apiVersion: v1
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
kind: Pod
apiVersion: v1
metadata: { name: db }
spec:
  containers: [{ name: db, image: "nginx:1", volumeMounts: [{ name: data, mountPath: /data }] }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
`;

async function startWithDatabase(sim: Simulation) {
  const { clock } = sim;
  const node = new SimulatedNode(sim);
  await clock.complete(node.start(), 60_000);
  const run = (line: string, input = "") => clock.complete(runWherry(sim, node, line.split(" "), { input }), 600_000);
  const wherry = async (line: string, input = "") => {
    const result = await run(line, input);
    expect(result).toMatchObject({ code: 0 });
    return result.stdout;
  };
  const directoryOf = (claim: string) =>
    [...node.files.directories.keys()].findLast((path) => /^\/[^.]*$/.test(path) && path.endsWith(`_default_${claim}`));
  const installWithData = async (text: string) => {
    await wherry("apply -f -", manifest);
    await wherry("wait --for=condition=Ready pod/db");
    await node.files.writeFile(`${directoryOf("data")}/file`, Buffer.from(text), 0o644);
  };
  // Changes the backup schedule, which triggers an immediate backup. Then waits for that backup to finish.
  const changeSchedule = async (flags: string) => {
    await wherry(`backup schedule ${flags}`);
    await clock.advance(45_000);
  };
  const files = async () => [...(await node.hostDisk.list("/mnt/backups"))];
  const archives = async () => (await files()).filter((name) => name.endsWith(".age"));
  const restoreAndReadFile = async (archive: string | undefined) => {
    await wherry(`restore /mnt/backups/${archive} -n default --volume data --new-name copy`);
    return node.files.text(`${directoryOf("copy")}/file`);
  };
  await installWithData("orders");
  return { node, run, wherry, installWithData, changeSchedule, files, archives, restoreAndReadFile };
}

test("after a PVC is re-created, the last backup of its old data is kept until the user passes --release", () =>
  simulate(1, async (sim) => {
    const { wherry, installWithData, changeSchedule, files, archives, restoreAndReadFile } =
      await startWithDatabase(sim);
    await changeSchedule("@yearly --to /mnt/backups --keep 1");
    const [first] = await archives();
    await wherry("delete pod/db pvc/data");
    await installWithData("empty");
    for (const flags of ["--volumes", "--volumes", "--no-volumes", "--no-volumes"]) await changeSchedule(flags);
    expect(await archives()).toHaveLength(3);
    expect(await wherry("backup schedule")).toContain(
      `${first}\n    it is the last good backup of the volume default/data from before it was re-created`,
    );
    expect(await restoreAndReadFile(first)).toBe("orders");
    await changeSchedule(`--release ${first}`);
    expect((await files()).filter((name) => name.startsWith(first?.slice(0, 23) ?? ""))).toEqual([]);
    expect(await archives()).toHaveLength(2);
  }));

test("backups with volume data are not pruned while the restic repository is damaged", () =>
  simulate(1, async (sim) => {
    const { node, run, changeSchedule, archives } = await startWithDatabase(sim);
    await changeSchedule("@yearly --to /mnt/backups --keep 1");
    node.restic.isDamaged = true;
    await changeSchedule("--volumes");
    expect(await archives()).toHaveLength(2);
    expect(await run("status")).toMatchObject({ code: 1, stdout: expect.stringContaining("cannot be read back") });
    node.restic.isDamaged = false;
    await changeSchedule("--volumes");
    expect(await archives()).toHaveLength(1);
  }));

test("changing the schedule does not clear a failed integrity check", () =>
  simulate(1, async (sim) => {
    const { node, run, wherry, changeSchedule, archives } = await startWithDatabase(sim);
    Object.assign(node.restic, { isDamaged: true, damagedPart: 2 });
    await changeSchedule("@daily --to /mnt/backups --keep 1");
    const [first] = await archives();
    for (const changes of [["--volumes"], ["--keep 1"], ["--no-volumes"], ["--off", "@daily --to /mnt/backups"]]) {
      for (const flags of changes) await changeSchedule(flags);
      expect(await run("status")).toMatchObject({ code: 1, stdout: expect.stringContaining("cannot be read back") });
      expect(await archives()).toContain(first ?? "");
    }
    expect((await run("backup now --to /mnt/backups")).stderr).toContain("cannot be read back");
    node.restic.isDamaged = false;
    await changeSchedule("--volumes");
    await wherry("status");
  }));

test("verify does not report volume data as intact if restic is missing", () =>
  simulate(1, async (sim) => {
    const { node, run, wherry, changeSchedule, archives } = await startWithDatabase(sim);
    await changeSchedule("@yearly --to /mnt/backups");
    const line = `backup verify /mnt/backups/${(await archives())[0]}`;
    await wherry(`${line} --volumes`);
    node.restic.installedVersion = undefined;
    expect(await wherry(line)).toContain("volume data NOT VERIFIED");
    expect(await run(`${line} --volumes`)).toMatchObject({ code: 1 });
  }));

test("a schedule keeps its retention settings when it is turned off and on again", () =>
  simulate(1, async (sim) => {
    const { wherry, changeSchedule } = await startWithDatabase(sim);
    await changeSchedule("@yearly --to /mnt/backups --keep 30 --keep-monthly 12 --no-bind-mounts");
    await changeSchedule("--off");
    const printed = await wherry("backup schedule @daily --to /mnt/backups");
    expect(printed).toContain("the 30 newest, 7 daily, 4 weekly and 12 monthly backups");
    expect(printed).toContain("without bind mounts");
  }));

test("backups fail until an unmounted destination is mounted again", () =>
  simulate(1, async (sim) => {
    const { node, run, wherry, changeSchedule, files, archives } = await startWithDatabase(sim);
    await changeSchedule("@yearly --to /mnt/backups");
    const overview = async () => JSON.parse(await wherry("get --raw /wherry/v1/data/backups"));
    expect(await overview()).toMatchObject({ problems: [], hasVanished: false });
    node.backups.state = "unmounted";
    expect(await overview()).toMatchObject({ problems: [expect.stringContaining("have vanished")], hasVanished: true });
    for (const changes of [["--volumes"], ["--no-volumes"], ["--off", "@yearly --to /mnt/backups/"]]) {
      for (const flags of changes) await changeSchedule(flags);
      await wherry("backup adopt");
      expect(await run("status")).toMatchObject({ code: 1, stdout: expect.stringContaining("have vanished") });
      expect(await files()).toEqual([]);
    }
    node.backups.state = "mounted";
    await sim.clock.advance(120_000);
    await wherry("status");
    expect(await archives()).toHaveLength(2);
  }));

test("status reports lost backups before the next one is due, until they are back", () =>
  simulate(1, async (sim) => {
    const { node, run, wherry, changeSchedule, archives } = await startWithDatabase(sim);
    await changeSchedule("@yearly --to /mnt/backups");
    const before = await archives();
    node.backups.state = "unmounted";
    await sim.clock.advance(90_000);
    expect(await run("status")).toMatchObject({ code: 1, stdout: expect.stringContaining("have vanished") });
    node.backups.state = "mounted";
    await sim.clock.advance(20_000);
    await wherry("status");
    expect(await archives()).toEqual(before);
  }));

test.each([".age", "/config"])(
  "a missing %s file at the destination is an error until the user passes --accept-missing",
  (suffix) =>
    simulate(1, async (sim) => {
      const { node, run, wherry, changeSchedule, files, archives } = await startWithDatabase(sim);
      await changeSchedule("@yearly --to /mnt/backups");
      const paths = (await files()).map((name) => `/mnt/backups/${name}${name.includes("volumes") ? "/config" : ""}`);
      await node.hostDisk.remove(paths.find((path) => path.endsWith(suffix)) ?? "");
      const before = await archives();
      await changeSchedule("--volumes");
      expect(await run("status")).toMatchObject({ code: 1, stdout: expect.stringContaining("--accept-missing") });
      expect(await archives()).toEqual(before);
      await changeSchedule("--accept-missing");
      await wherry("status");
    }),
);

test("a backup that leaves out a volume for lack of restic fails, and is listed as incomplete until it expires", () =>
  simulate(1, async (sim) => {
    const { node, run, wherry, changeSchedule, files } = await startWithDatabase(sim);
    const version = node.restic.installedVersion;
    node.restic.installedVersion = undefined;
    await changeSchedule("@yearly --to /mnt/backups --keep 1");
    expect(await wherry("backup list /mnt/backups")).toContain("INCOMPLETE");
    node.restic.installedVersion = version;
    await changeSchedule("--volumes");
    expect(await wherry("backup list /mnt/backups")).not.toContain("INCOMPLETE");
    expect((await files()).filter((name) => name.endsWith(".incomplete"))).toEqual([]);
    node.restic.installedVersion = undefined;
    expect(await run("backup now --to /mnt/backups")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("restic"),
    });
    expect(await wherry("backup list")).toContain("INCOMPLETE");
    await sim.clock.advance(2000);
    await wherry("backup now --to /mnt/backups --no-volumes");
  }));

test("a destination on the data's own file system does not count as off the server", () =>
  simulate(1, async (sim) => {
    const { node, wherry, changeSchedule } = await startWithDatabase(sim);
    node.files.mountPoints = ["/mnt/backups"];
    await node.hostDisk.makeDirectory("/srv/backups");
    await changeSchedule("@yearly --to /srv/backups");
    expect(await wherry("status")).toContain("No copy is off this server");
    await changeSchedule("--to /mnt/backups");
    expect(await wherry("status")).not.toContain("No copy is off this server");
  }));

test("a backup that is dated in the future is kept until it is released, and is not restored unasked", () =>
  simulate(1, async (sim) => {
    const { node, wherry, changeSchedule, archives } = await startWithDatabase(sim);
    await changeSchedule("@yearly --to /mnt/backups --keep 1 --keep-daily 0 --keep-weekly 0");
    const [first = ""] = await archives();
    const future = first.replace(/^wherry-\d{4}/, "wherry-2099");
    await node.hostDisk.writeFileAtomic(
      `/mnt/backups/${future}`,
      await node.hostDisk.readFile(`/mnt/backups/${first}`),
    );
    await changeSchedule("--keep 2");
    expect(await archives()).toEqual([first, expect.any(String), future]);
    expect(await wherry("backup schedule")).toContain("it is dated in the future");
    const plan = await wherry("restore /mnt/backups -n default --volume data --new-name copy --dry-run");
    expect(plan).toContain((await archives())[1] ?? "");
    await changeSchedule(`--release ${future}`);
    expect(await archives()).not.toContain(future);
  }));
