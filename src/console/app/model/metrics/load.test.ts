import { expect, test } from "bun:test";
import type { App } from "../apps.ts";
import { appUsageOf, timeRangeOf } from "./load.ts";

const service = { metadata: { name: "web" } };
const app = (overrides: object) =>
  ({ name: "web", typeName: "deployment", dependentNames: [], pods: [], services: [], ...overrides }) as unknown as App;
const pod = (name: string, ...cpuMillis: (number | null)[]) => ({ name, cpuMillis, memoryBytes: cpuMillis });
const countSeries = (name: string, ...counts: number[]) => ({ name, counts });
const allSeries = [
  {
    stepMinutes: 15,
    pods: [pod("web-a1-xyzab", null, 10, 20), pod("web-admin-b2-xyzab", 5, 5, 5)],
    restarts: [countSeries("web-a1-xyzab", 0, 2, 0), countSeries("web-admin-b2-xyzab", 9, 9, 9)],
    requests: [countSeries("web", 0, 30, 15), countSeries("admin", 9, 9, 9)],
  },
  {
    stepMinutes: 15,
    pods: [pod("web-a1-other", null, null, 1), pod("web-0", 7, 7, 7)],
    restarts: [countSeries("web-a1-other", 0, 1, 1)],
    requests: [countSeries("web", 0, 15, 0)],
  },
];

test("an app's load is summed over its pods and Services on all nodes, including deleted pods", () => {
  expect(appUsageOf([app({ dependentNames: ["web-a1"], services: [service] })], allSeries, 3, 3_600_000)).toEqual({
    times: [1800, 2700, 3600],
    cpuMillis: [null, 10, 21],
    memoryBytes: [null, 10, 21],
    requestsPerMinute: [0, 3, 1],
    restarts: [0, 3, 1],
  });
  expect(appUsageOf([app({ typeName: "statefulset" })], allSeries, 3, 0).cpuMillis).toEqual([7, 7, 7]);
  expect(appUsageOf([app({})], allSeries, 3, 0)).toMatchObject({ cpuMillis: [null, null, null], restarts: [0, 0, 0] });
  expect(appUsageOf([app({})], [], 3, 0).times).toEqual([]);
});

test("the time range grows with the app's age, up to a day", () => {
  expect([1, 30, 200, 300, 100_000].map((minutes) => timeRangeOf(minutes * 60_000).minutes)).toEqual([
    15, 60, 240, 1440, 1440,
  ]);
});
