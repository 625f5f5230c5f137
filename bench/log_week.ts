/** Measures a destination that holds a week of a database's log: `bun bench/log_week.ts`. It needs `weed` for S3. */
import { mkdtempSync, rmSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import type { Destination } from "../src/data/backup/destination.ts";
import { directoryDestination } from "../src/data/backup/directory.ts";
import { s3Destination } from "../src/data/backup/s3.ts";
import { repositoryName, writeSmallFile } from "../src/data/volumes/repository/repository.ts";
import { logOf, WalArchive } from "../src/data/volumes/wal/archive.ts";
import { baseAt, hourMs, segmentName, startMs } from "../src/data/volumes/wal/history.test_support.ts";
import { databaseLogs, expiredSegments, keptBases } from "../src/data/volumes/wal/retention.ts";
import { realDisk } from "../src/env/real/fs/disk.ts";
import { realHttpClient } from "../src/env/real/http/client.ts";
import { S3Server } from "../test/e2e/support/s3_server.ts";

const [series, count, intervalMs] = ["0123456789abcdef", 13_000, 50_000];
const content = Buffer.alloc(1000);
const segments = Array.from({ length: count + 1 }, (_, index) => ({
  ...{ series, name: segmentName(index) },
  ...{ timeMs: startMs + index * intervalMs, digest: "0".repeat(32) },
}));
const bases = Array.from({ length: 30 }, (_, index) => {
  const base = baseAt(index * 6, { series });
  return { ...base, wal: { ...base.wal, segment: segmentName((index * 6 * hourMs) / intervalMs) } };
});

async function measure(title: string, destination: Destination): Promise<void> {
  const timed = async <T>(step: string, work: () => T | Promise<T>) => {
    const beganMs = performance.now();
    const result = await work();
    console.log(`${title}, ${step}: ${Math.round(performance.now() - beganMs)} ms (load ${loadavg()[0]?.toFixed(1)})`);
    return result;
  };
  const archive = new WalArchive(destination, "secret");
  await writeSmallFile(destination, `${repositoryName("secret")}/config`, content);
  for (let at = 0; at < count; at += 20)
    await Promise.all(segments.slice(at, at + 20).map((segment) => archive.write(segment, content)));

  await timed("store a segment", () => Promise.all(segments.slice(-1).map((one) => archive.write(one, content))));
  const listed = await timed(`list ${count} segments`, () => archive.list());
  await timed("plan a restore", () => logOf(listed));
  const contents = { bases, segments: listed, databases: ["shop/db"], nowMs: startMs + (8 * 24 + 1) * hourMs };
  const expired = await timed("plan the pruning", () => {
    keptBases(contents);
    databaseLogs(contents);
    return expiredSegments(contents);
  });
  await timed(`delete a day's ${expired.length} segments`, () => archive.remove(expired, new AbortController().signal));
}

const directory = mkdtempSync(join(tmpdir(), "wherry-log-week-"));
await measure("directory", directoryDestination(realDisk, directory)).finally(() =>
  rmSync(directory, { recursive: true }),
);
const server = await S3Server.start();
try {
  await server.createBucket("backups");
  await measure("S3", s3Destination(realHttpClient, "s3://backups/shop", server.access));
} finally {
  await server.stop();
}
