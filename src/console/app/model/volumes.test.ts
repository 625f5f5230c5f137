import { expect, test } from "bun:test";
import type { VolumeSummary } from "../../../wherry_api/storage/data_api.ts";
import { backupRating, replicaRating } from "./volumes.ts";

const nowMs = Date.parse("2026-11-23T12:00:00Z");
const volume = (fields: Partial<VolumeSummary>): VolumeSummary => ({ name: "pv", phase: "Bound", ...fields });

test("a backup that the destination no longer has is not rated as good", () => {
  const volume = { name: "data", phase: "Bound", lastGoodBackup: "2026-01-01T00:00:00Z" };
  const listing = { problems: [], warnings: [], backups: [] };
  const nowMs = Date.parse("2026-01-01T01:00:00Z");
  const listings = [undefined, { ...listing, destinationProblem: "gone" }];
  expect(listings.map((one) => backupRating(volume, nowMs, one).tone)).toEqual(["good", "bad"]);
  expect(backupRating({ ...volume, isBackupMissing: true }, nowMs).tone).toBe("bad");
});

test("backups are rated good only if the last good backup is recent and the latest attempt succeeded", () => {
  const tone = (lastGoodBackup?: string, lastBackupResult?: string) =>
    backupRating(volume({ lastGoodBackup, lastBackupResult }), nowMs).tone;
  expect(tone("2026-11-23T03:00:00Z", "good")).toBe("good");
  expect(tone("2026-11-23T03:00:00Z", "inconsistent")).toBe("bad");
  expect(tone("2026-11-01T03:00:00Z", "good")).toBe("warning");
  expect(tone()).toBe("warning");
  expect(tone(undefined, "excluded")).toBe("neutral");
});

test("a volume's replica is rated by the replication state, and the text shows the standby node and the replica's age", () => {
  const rate = (replication: VolumeSummary["replication"]) => replicaRating(volume({ replication }));
  expect(rate({ state: "Replicated", standby: "n2", copyAgeSeconds: 12 })).toEqual({
    tone: "good",
    text: "n2: 12s old",
  });
  expect(rate({ state: "Behind", standby: "n2", copyAgeSeconds: 900 }).tone).toBe("warning");
  expect(rate({ state: "Conflict", standby: "n2", copyAgeSeconds: 0 }).tone).toBe("bad");
  expect(rate({ state: "Alone" }).text).toBe("No standby");
});
