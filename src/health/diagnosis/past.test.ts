import { expect, test } from "bun:test";
import type { Incident } from "../../wherry_api/cluster/incidents.ts";
import {
  dayMs,
  incidentsAround,
  incidentsOf,
  minuteMs,
  timeTexts,
  troublesOf,
  troubleText,
  uptimeOf,
  withReleases,
  worstFirst,
} from "./past.ts";

const outage = (from: number, to: number | undefined, fields: Partial<Incident> = {}): Incident => ({
  id: "AppDown",
  namespace: "shop",
  name: "web",
  text: "",
  isOutage: true,
  startMs: from * minuteMs,
  endMs: to && to * minuteMs,
  ...fields,
});

test("uptime counts overlapping outages once, and leaves out the time that was not recorded", () => {
  const unwatched = outage(100, 200, { id: "NotWatched", isOutage: false });
  const incidents = [outage(10, 15), outage(12, 18, { name: "api" }), unwatched, outage(1098, undefined)];
  expect(uptimeOf({ incidents, recordedSinceMs: 0 }, 1100 * minuteMs)).toEqual({
    sinceMs: 0,
    percent: 99,
    outages: 2,
    downMs: 10 * minuteMs,
    unknownMs: 100 * minuteMs,
  });
});

test("uptime covers 30 days, is 100% only without an outage, and is unknown before the first check", () => {
  const percentAfter = (days: number) =>
    uptimeOf({ incidents: [outage(2000, 2000.1)], recordedSinceMs: 0 }, days * dayMs)?.percent;
  expect([percentAfter(31), percentAfter(32)]).toEqual([99.99, 100]);
  expect(uptimeOf({ incidents: [] }, dayMs)).toBeUndefined();
});

test("a failover stands for the loss of its own server, and for no other", () => {
  const notReady = (name: string, from: number) => outage(from, from + 5, { id: "NodeNotReady", namespace: "", name });
  const others = [outage(1, 2, { id: "FailedOver", lostServer: "n1" }), notReady("n2", 1), notReady("n1", 60)];
  const scope = { names: [], hasWholeNamespace: true, isSite: true };
  expect(incidentsOf([notReady("n1", 1.1), ...others], scope)).toEqual(others);
});

test("a worker that is down is an outage only for an app without a site, and other apps' incidents are none", () => {
  const incidents = [outage(1, 2, { isOutage: false }), outage(3, 4, { name: "other" })];
  const outagesIn = (isSite: boolean) =>
    incidentsOf(incidents, { names: ["web"], hasWholeNamespace: false, isSite }).map(({ isOutage }) => isOutage);
  expect([outagesIn(true), outagesIn(false)]).toEqual([[false], [true]]);
});

test("failures and outages that are close together are one period, and an outage is worse than a few failures", () => {
  const serverErrors = [1, 0, 0, 0, 5, 0, 7, 0, 0, 0, 0, 0, 3];
  const series = {
    fromMs: 0,
    stepMinutes: 1,
    serverErrors,
    requests: serverErrors.map(() => 10),
    medianMs: [],
    p95Ms: [],
  };
  const troubles = troublesOf([series], [outage(11, 14)], { startMs: 0, endMs: dayMs }, dayMs);
  expect(troubles.map((one) => [one.startMs / minuteMs, one.endMs / minuteMs, one.failures, one.requests])).toEqual([
    [0, 1, 1, 10],
    [4, 7, 12, 30],
    [11, 14, 3, 20],
  ]);
  expect(worstFirst(troubles)).toEqual(troubles.toReversed());
});

test("a period names the day of its end only if that is another day in the time zone", () => {
  const period = { startMs: Date.parse("2027-01-01T22:50Z"), endMs: Date.parse("2027-01-01T23:10Z") };
  expect(timeTexts("UTC").period(period)).toBe("Fri 1 Jan 22:50 to 23:10");
  expect(timeTexts("Europe/Berlin").period(period)).toBe("Fri 1 Jan 23:50 to Sat 2 Jan 00:10");
});

const fault = (id: string, from: number, to = from) => outage(from, to, { id, text: id, isOutage: false });

test("a period's cause is its deepest fault, and a fault that no visitor noticed is a period of its own, once", () => {
  const incidents = [
    fault("OutOfMemory", 5),
    fault("OutOfMemory", 30),
    fault("Crashed", 60),
    fault("DiskWasFull", 60.2),
  ];
  const troubles = troublesOf([], [...incidents, outage(60, 63)], { startMs: 0, endMs: dayMs }, dayMs);
  expect(troubles.map(({ cause, downMs }) => [cause, downMs])).toEqual([
    [incidents[1], 0],
    [incidents[3], 3 * minuteMs],
  ]);
});

test("a long crash loop is not the cause of a later outage, and does not swallow it", () => {
  const troubles = troublesOf([], [fault("Crashed", 5, 500), outage(60, 63)], { startMs: 0, endMs: dayMs }, dayMs);
  expect(troubles.map(({ cause }) => cause?.id)).toEqual(["Crashed", undefined]);
});

test("an earlier reboot, and the risks that it brings, do not explain a period", () => {
  const all = [fault("NodeNotReady", 57, 58), fault("AppUnprotected", 57, 61), fault("NodeNotReady", 60, 62)];
  const own = incidentsOf(all, { names: [], hasWholeNamespace: true, isSite: true });
  expect(incidentsAround(own, { startMs: 60 * minuteMs, endMs: 61 * minuteMs })).toEqual(all.slice(2));
});

test("faults that begin together are told together", () => {
  const troubles = troublesOf(
    [],
    [fault("Crashed", 5), fault("DiskWasFull", 5.1)],
    { startMs: 0, endMs: dayMs },
    dayMs,
  );
  expect(troubles.map(({ cause }) => cause?.id)).toEqual(["DiskWasFull"]);
});

const day = { startMs: 0, endMs: dayMs };
const timed = (p95Ms: number[], { medianMs = p95Ms.map(() => 20), count = 30, serverErrors = [0] } = {}) => [
  { fromMs: 0, stepMinutes: 1, requests: p95Ms.map(() => count), serverErrors, medianMs, p95Ms },
];

test("a stretch that is far slower than usual is a period, which outweighs a fault that nobody noticed", () => {
  const [slow] = worstFirst(troublesOf(timed([40, 50, 5900, 5900, 40]), [fault("DiskWasFull", 30)], day, dayMs));
  expect(slow).toMatchObject({ startMs: 2 * minuteMs, endMs: 4 * minuteMs, cause: undefined });
  expect(slow && troubleText(slow)).toBe("requests took about 6 s, far longer than usual");
});

test.each([
  ["an app that is always slow", 0, timed([3000, 4000, 9000, 3000])],
  ["a fast app that is a little slower", 0, timed([10, 10, 600, 10])],
  ["occasional long polls", 0, timed([40, 30_000, 40, 40])],
  ["one download at night", 0, timed([40, 6000, 40, 40], { count: 2 })],
  ["an app that hangs", 1, timed([40, 30_000, 40], { medianMs: [20, 30_000, 20] })],
  ["a minute that is slow and fails", 1, timed([40, 6000, 40], { serverErrors: [0, 3] })],
])("%s makes %d periods", (_, count, series) => expect(troublesOf(series, [], day, dayMs)).toHaveLength(count));

test.each([2, 3.2])("an outage is not blamed on kills that ended at minute %d, before it", (end) => {
  const incidents = [fault("OutOfMemory", 0, end), fault("Crashed", 4), outage(4, 4.5)];
  const troubles = troublesOf(timed([9, 9, 9, 9, 9], { serverErrors: [1, 1, 1, 0, 9] }), incidents, day, dayMs);
  expect(troubles.map((one) => [one.cause?.id, troubleText(one)])).toEqual([
    ["Crashed", "down for at least 30 s, and 12 of 150 requests failed"],
  ]);
});

test("a period says if the app answered between its outages", () => {
  const textsOf = (...outages: Incident[]) => troublesOf([], outages, day, dayMs).map(troubleText);
  expect(textsOf(outage(4, 5), outage(6.5, 8.5))).toEqual(["down for 3 min in 2 outages"]);
  expect(textsOf(outage(4, 6), outage(5, 7))).toEqual(["down for 3 min"]);
});

test("a release explains a period only if it replaced another shortly before", () => {
  const releases = [fault("Release", 58), fault("Release", 30)];
  const named = (all: Incident[], minute: number) =>
    incidentsAround(withReleases(all, all), { startMs: minute * minuteMs, endMs: (minute + 1) * minuteMs }).length;
  expect([named(releases, 31), named(releases, 60), named(releases, 80)]).toEqual([0, 1, 0]);
});

test("a disk that was full is not also nearly full", () => {
  const all = [fault("DiskPressure", 1), fault("DiskWasFull", 30, 31), fault("DiskPressure", 30.5, 36)];
  expect(incidentsOf(all, { names: [], hasWholeNamespace: true, isSite: true })).toEqual(all.slice(0, 2));
});
