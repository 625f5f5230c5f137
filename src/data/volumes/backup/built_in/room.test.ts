import { expect, test } from "bun:test";
import { sleep } from "../../../../env/clock.ts";
import { SimDiskStats } from "../../../../sim/devices/kernel_files.ts";
import { simulate } from "../../../../sim/simulation.ts";
import { whileRoomLasts } from "./room.ts";

const noPool = () => Promise.reject(new Error("no pool is used"));

test("a backup is stopped within a second once its disk runs short, and not before", () =>
  simulate(1, async ({ clock, signal }) => {
    const diskStats = new SimDiskStats();
    const sources = { clock, diskStats, pool: { usage: noPool, budget: noPool }, thresholds: [] };
    let outcome = "running";
    const save = (stop: AbortSignal) => sleep(clock, 3_600_000, stop).then(() => stop.throwIfAborted());
    whileRoomLasts(sources, "/backups", signal, save).catch((error: Error) => {
      outcome = error.message;
    });
    await clock.advance(60_000);
    expect(outcome).toBe("running");
    diskStats.stats = { ...diskStats.stats, availableBytes: 2.9 * 2 ** 30 };
    await clock.advance(1000);
    expect(outcome).toContain("the disk of /backups is nearly full");
  }));
