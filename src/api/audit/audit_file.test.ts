import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { silentLog } from "../registry/cluster.test_support.ts";
import { AuditFile } from "./audit_file.ts";

const path = "/data/audit/audit.log";
const readText = async (disk: SimulatedDisk, filePath = path) =>
  new TextDecoder().decode(await disk.readFile(filePath));

function openAuditFile(disk: SimulatedDisk, clock: VirtualClock, overrides = {}) {
  return new AuditFile({ disk, clock, log: silentLog, path, maxAgeDays: 0, maxBackup: 2, maxSizeMb: 1, ...overrides });
}

test("appends across restarts, rotates a full file, and prunes old files", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  const clock = new VirtualClock();
  let file = openAuditFile(disk, clock);
  file.write("one");
  file.write("two");
  await file.close();
  file = openAuditFile(disk, clock);
  file.write("three");
  await file.close();
  expect(await readText(disk)).toBe("one\ntwo\nthree\n");

  file = openAuditFile(disk, clock);
  for (let index = 0; index < 5; index++) {
    file.write(String(index).repeat(600_000));
    await file.close();
    await clock.advance(60_000);
  }
  const names = await disk.list("/data/audit");
  expect(names).toEqual(["audit-2026-01-01T00-03-00.000.log", "audit-2026-01-01T00-04-00.000.log", "audit.log"]);
  expect((await readText(disk)).slice(0, 3)).toBe("444");
});

test("a stalled disk does not block writers, and lines beyond the buffer are dropped and counted", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  disk.open = () => new Promise(() => undefined);
  const file = openAuditFile(disk, new VirtualClock());
  for (let index = 0; index < 20; index++) file.write("x".repeat(1 << 20));
  expect(file.droppedLineCount).toBe(4);
});
