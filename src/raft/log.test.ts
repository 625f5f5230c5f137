import { expect, test } from "bun:test";
import { RaftLog } from "./log.ts";
import { noConf } from "./types.ts";

const entry = (index: number, bytes: number, term = 1) =>
  ({ index, term, type: "normal", data: new Uint8Array(bytes) }) as const;

test("keepAtMost limits entries and bytes, but keeps all unapplied entries", () => {
  const log = new RaftLog({ index: 10, term: 1 }, [entry(11, 50), entry(12, 50)]);
  for (let index = 13; index <= 40; index++) log.push(entry(index, index));
  log.commit = log.stable = 35;
  log.applied = 30;

  log.keepAtMost(25, 10_000);
  expect(log.firstIndex).toBe(16);
  // Each pushed entry's size equals its index. Entries 31 to 40 total 355 bytes, so this limit also fits entry 30, but
  // not entry 29.
  log.keepAtMost(100, 356 + 30);
  expect(log.firstIndex).toBe(30);
  log.keepAtMost(0, 0);
  expect(log.firstIndex).toBe(31);

  // Truncated entries no longer count toward the byte limit.
  log.truncateAfter(35);
  log.push(entry(36, 1000, 2));
  log.commit = log.stable = log.applied = 36;
  log.keepAtMost(100, 1000 + 35);
  expect(log.firstIndex).toBe(35);

  log.restore({ index: 50, term: 2, conf: noConf });
  log.push(entry(51, 10));
  log.commit = log.stable = log.applied = 51;
  log.keepAtMost(100, 10);
  expect(log.firstIndex).toBe(51);
});
