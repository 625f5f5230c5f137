import { expect, test } from "bun:test";
import { forecastFindings, replicationLagOf } from "./forecast.ts";

/**
 * Builds a node's forecast data. `watchedMinutes` is how long the node has been collecting samples. `ownWrittenBytes`
 * counts Wherry's disk writes, and `machineWrittenBytes` counts those of the whole host.
 */
const node = (growthBytesPerDay: number | undefined, watchedMinutes = 1440, availableBytes = 50e9) => ({
  name: "n1",
  watchedMinutes,
  disks: [{ path: "/var/lib/wherry", sizeBytes: 100e9, availableBytes, inodes: 0, freeInodes: 0, growthBytesPerDay }],
  ownWrittenBytes: 0,
  machineWrittenBytes: 0,
  revision: 10,
  nowMs: 0,
  clockAheadMs: 0,
});
const findingTexts = (...args: Parameters<typeof node>) =>
  forecastFindings({ nodes: [node(...args)] }).map(({ severity, finding }) => `${severity} ${finding}`);

test("after two hours of measurement, a disk is reported if it will be full within two weeks", () => {
  expect(findingTexts(5e9)).toEqual([
    "medium n1: the disk of /var/lib/wherry grows by 5.0 GB a day and will be full in 10 days",
  ]);
  expect(findingTexts(25e9)).toEqual([expect.stringMatching(/^high .* in 2 days$/)]);
  expect(
    [findingTexts(25e9, 30), findingTexts(1e9), findingTexts(0), findingTexts(-5e9), findingTexts(undefined)].flat(),
  ).toEqual([]);
  expect(findingTexts(0, 1, 5e9)).toEqual([expect.stringMatching(/^high n1: .* 95 % full/)]);
});

test("clock skew is measured against the server's clock, not the browser's", () => {
  const nodes = [4000, -90_000].map((clockAheadMs) => ({ ...node(0), clockAheadMs }));
  expect(forecastFindings({ nodes }).map(({ finding }) => finding)).toEqual([
    "the clock of n1 is 90 s behind this server's",
  ]);
});

test("replication lag counts how many revisions a server is behind the most up-to-date server", () => {
  const nodes = [node(0), { ...node(0), name: "n2", revision: 7 }];
  expect(["n1", "n2", "n3"].map((name) => replicationLagOf({ nodes }, name))).toEqual([0, 3, undefined]);
});

test("the growth of the first minutes, which may be image pulls, is no problem unless the disk is about to be full", () => {
  expect(findingTexts(100e9, 19)).toEqual([]);
  expect(findingTexts(100e9, 45)).toEqual([expect.stringMatching(/^high /)]);
  expect(findingTexts(1000e9, 19)).toEqual([expect.stringMatching(/^high /)]);
});
