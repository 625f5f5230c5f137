import { expect, test } from "bun:test";
import { s3Failure, TestBucket, testAccess } from "../../backup/bucket.test_support.ts";
import { s3Destination } from "../../backup/s3.ts";
import { repositoryName } from "../repository/repository.ts";
import { WalArchive } from "./archive.ts";
import { dropSegments, type FreeInput, planFree } from "./free.ts";
import { baseAt, segmentAt, startMs, timeAt } from "./history.test_support.ts";
import { verifyLogs } from "./verify.ts";

const a = "a".repeat(16);
const b = "b".repeat(16);
const orphan = "c".repeat(16);
const hours = { [a]: [0, 1, 2], [b]: [3, 4, 5, 6, 7, 8, 9], [orphan]: [10] };
const segments = Object.entries(hours).flatMap(([series, all]) =>
  all.map((hour) => ({ ...segmentAt(hour, series), digest: "0".repeat(32) })),
);
const input: FreeInput = {
  bases: [baseAt(1, { series: a }), baseAt(4, { series: b }), baseAt(7, { series: b })],
  segments,
  running: ["shop/db"],
  hasAllManifests: true,
};
const hoursOf = (all: readonly { name: string }[]) => all.map(({ name }) => Number.parseInt(name.slice(8), 16));

test.each([
  ["the last base keeps the segments up to its flush", {}, [6, 7]],
  ["a base without its log is not the last good one", { segments: segments.slice(0, 6) }, [3, 4]],
  ["a database that does not run keeps its log", { running: [] }, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]],
  ["an unreadable manifest keeps the series without a base", { hasAllManifests: false }, [6, 7, 10]],
])("%s", (_, changes, expected) => {
  const given = { ...input, ...changes };
  const dropped = planFree(given).segments;
  expect(hoursOf(given.segments.filter((one) => !dropped.includes(one)))).toEqual(expected);
});

test("a full bucket is freed, wherever a first attempt has stopped, and another cluster's log stays", async () => {
  for (let deletions = 0; deletions <= segments.length; deletions++) {
    const bucket = new TestBucket();
    const open = async (password: string) => {
      bucket.put(`${repositoryName(password)}/config`);
      const archive = new WalArchive(s3Destination(bucket.httpClient, "s3://backups", testAccess), password);
      for (const segment of segments) await archive.write(segment, Buffer.alloc(1000));
      return archive;
    };
    const own = await open("own");
    const other = await open("other");
    const quota = bucket.keys().length;
    let allowed = deletions;
    bucket.intercept = ({ method }) => {
      if (method === "PUT" && bucket.keys().length >= quota) return s3Failure(403, "QuotaExceeded");
      return method === "DELETE" && allowed-- <= 0 ? s3Failure(400, "Interrupted") : undefined;
    };
    const failure = await own.markDroppedUntil(timeAt(7)).catch((error: unknown) => own.withAdvice(error));
    expect(failure, "so small a log is not worth dropping").toMatchObject({ isFull: true });

    const free = async () => dropSegments(own, planFree({ ...input, segments: await own.list() }).segments, timeAt(7));
    await free().catch(() => undefined);
    expect((await verifyLogs(own, input.bases, startMs)).damaged, `after ${deletions}`).toEqual([]);
    allowed = Number.POSITIVE_INFINITY;
    await free();
    expect([hoursOf(await own.list()), await other.list()]).toEqual([[6, 7], segments]);
    const { logs } = await verifyLogs(own, input.bases, startMs);
    expect(logs).toMatchObject([{ damage: undefined, periods: [{ from: timeAt(7) }] }]);
  }
});
