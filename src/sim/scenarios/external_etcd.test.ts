/** Tests backup schedules on a server with an external etcd. An embedded store acts as the etcd. */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { type BackupSchedule, scheduleKey, scheduleObjectRef, serializeSchedule } from "../../data/backup/schedule.ts";
import { findBackupState, findSchedule } from "../../data/volumes/backup/schedule_objects.ts";
import { rejectBackupSchedules } from "../../server/datastore/unsupported_schedule.ts";
import { openEmbeddedStore } from "../../store/embedded_store.ts";
import { runWherry } from "../command_line.ts";
import { SimulatedDisk } from "../devices/disk.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const setScheduleCommand = "backup schedule @daily --to /mnt/backups";
const rejectionMessage = "scheduled backups do not run with an external etcd";
const schedule: BackupSchedule = {
  version: 1,
  configuredAt: "2026-01-01T00:00:00Z",
  schedule: "@daily",
  to: "/mnt/backups",
  keep: 3,
  encryption: { passphrase: "correct horse" },
};
const secret = JSON.stringify({
  apiVersion: "v1",
  kind: "Secret",
  metadata: scheduleObjectRef,
  stringData: { [scheduleKey]: serializeSchedule(schedule) },
});

async function boot(sim: Simulation) {
  const { clock, random, log } = sim;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 120_000);
  const node = new SimulatedNode(sim, { flags: ["--datastore-endpoint", "http://127.0.0.1:2379"] });
  const disk = new SimulatedDisk({ random });
  node.externalEtcd = await complete(openEmbeddedStore({ disk, clock, random, log, directory: "/etcd" }));
  await complete(node.start());
  await complete(node.server.ready);
  const wherry = async (line: string, input = "") => {
    const { code, stdout, stderr } = await complete(runWherry(sim, node, line.split(" "), { input }));
    return { code, text: (stdout + stderr).replace(/\s+/g, " ") };
  };
  const readScheduleAndState = () => complete(Promise.all([findSchedule(node.client), findBackupState(node.client)]));
  return { wherry, readScheduleAndState };
}

test.each([setScheduleCommand, "create -f -", "apply -f -", "apply --server-side -f -"])(
  "creating a schedule with `%s` is rejected",
  (line) =>
    simulate(1, async (sim) => {
      const { wherry, readScheduleAndState } = await boot(sim);
      expect(await wherry(line, secret)).toEqual({ code: 1, text: expect.stringContaining(rejectionMessage) });
      expect(await readScheduleAndState()).toEqual([undefined, undefined]);
    }),
);

test.each([setScheduleCommand, "create -f -"])(
  "a schedule created with `%s` on an older Wherry version is reported as failed",
  (line) =>
    simulate(1, async (sim) => {
      const { wherry, readScheduleAndState } = await boot(sim);
      const admission = spyOn(rejectBackupSchedules, "validate").mockImplementation(() => undefined);
      expect(await wherry(line, secret).finally(() => admission.mockRestore())).toMatchObject({ code: 0 });
      await sim.clock.advance(65_000);
      for (const command of ["backup schedule --keep 9", "status"])
        expect(await wherry(command)).toEqual({ code: 1, text: expect.stringContaining(rejectionMessage) });
      expect((await wherry("backup schedule")).text).toContain(rejectionMessage);
      expect(await wherry("label secret wherry-backup -n kube-system a=b")).toMatchObject({ code: 0 });
      expect(await wherry("backup schedule --off")).toMatchObject({ code: 0 });
      expect(await readScheduleAndState()).toEqual([undefined, undefined]);
    }),
);
