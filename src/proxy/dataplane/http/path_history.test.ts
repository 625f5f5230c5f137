import { expect, test } from "bun:test";
import { RouteMetrics } from "./metrics.ts";
import { PathHistory } from "./path_history.ts";

function setUp() {
  const history = new PathHistory();
  return (
    target: string,
    status: number,
    { seconds = 0, at = 0, address = "192.0.2.1", headers = [] as string[], isAppDown = false } = {},
  ) =>
    history.judge(
      { address: () => address },
      { method: "GET", target, headers },
      { status, durationMs: seconds * 1000, nowMs: at * 1000, isAppDown },
    );
}
const times = <T>(count: number, run: (n: number) => T) => Array.from({ length: count }, (_, n) => run(n));
const counted = (outcomes: readonly { isScan?: boolean }[]) => outcomes.filter(({ isScan }) => !isScan).length;

test("a visitor who leaves after a long wait has had a failure only on a path that is usually faster", () => {
  const request = setUp();
  request("/order/1", 200);
  times(5, () => request("/poll?since=1", 200));
  request("/poll?since=2", 200, { seconds: 25 });
  const leave = (target: string, more = {}) => request(target, 0, { seconds: 14, ...more }).status;
  expect([leave("/order/2"), leave("/order/2", { seconds: 1 }), leave("/poll?since=3")]).toEqual([504, 0, 0]);
  expect(leave("/order/ORD-B2")).toBe(504);
});

test("visitors who leave a path that has never answered have had a failure only if the app is down", () => {
  const request = setUp();
  const metrics = new RouteMetrics();
  const leave = (probeStatus: number | undefined) => {
    metrics.recordProbe(probeStatus);
    const { isAppDown } = metrics;
    return times(14, (n) => request("/poll", 0, { seconds: 20, address: `192.0.2.${n}`, isAppDown }).status);
  };
  expect([200, 500, undefined].map(leave)).toEqual([0, 0, 504].map((status) => times(14, () => status)));
});

test("a path that visitors keep leaving, and that answers nobody, counts after a while", () => {
  const request = setUp();
  const leave = (target: string, at: number) => request(target, 0, { seconds: 11, at, address: `192.0.2.${at % 3}` });
  request("/poll", 200, { seconds: 25 });
  const statuses = times(30, (n) => [leave(`/search?q=${n}`, n * 11).status, leave("/poll", n * 11).status]);
  expect(statuses).toEqual(times(30, (n) => [n * 11 < 150 ? 0 : 504, 0]));
  expect([leave("/new-poll", 330).status, leave("/search", 3600).status]).toEqual([0, 0]);
});

test.each([
  ["often", 3],
  ["seldom", 25],
])("lasting failures count although no path is known, from one address that asks %s", (_, pause) => {
  const request = setUp();
  const outcomes = times(300, (n) => request(`/post-${n}`, 500, { at: n * pause }));
  const later = outcomes.slice(Math.ceil(240 / pause));
  expect(counted(later)).toBe(later.length);
});

test("the scans of several visitors do not add up", () => {
  const request = setUp();
  const scans = times(300, (n) => request(`/admin-${n}`, 500, { at: n, address: `192.0.2.${Math.floor(n / 100)}` }));
  expect(counted(scans)).toBe(3 * 3);
});

test("a scan of files neither counts nor uses up the time for a scan of other paths", () => {
  const request = setUp();
  expect(counted(times(600, (n) => request(n % 200 ? `/old/f${n}.php?v=1` : `/old-${n}/`, 500, { at: n })))).toBe(3);
});

test.each([
  ["300 files in two minutes, every hour", 300, 120, 3600, 9],
  ["1,000 files in an hour, without a break", 1000, 3600, 3600, 3],
  ["25 files, every three minutes", 25, 10, 180, 3],
])("a scan of %s does not count", (_, files, seconds, period, expected) => {
  const request = setUp();
  const scan = (run: number) =>
    times(files, (n) => request(`/old/file${n}.php`, 500, { at: run * period + (n * seconds) / files }));
  expect(counted(times(3, scan).flat())).toBe(expected);
});

test("a scanner's failures do not count, also if it repeats its list", () => {
  const request = setUp();
  expect(counted(times(100, (n) => request(`/wp-${n % 25}.php`, 500)))).toBe(3);
});

test.each([
  ["a page that one visitor keeps asking for", () => ["/checkout", 500, {}]],
  ["pages that differ in an ID", (n: number) => [`/order/${n}`, 500, {}]],
  ["pages that have worked", (n: number) => [`/known-${n}`, 500, {}]],
  ["pages like one that has worked", (n: number) => [`/orders/ORD-B${n}`, 500, {}]],
  ["several visitors", (n: number) => [`/new-${n}`, 500, { address: `192.0.2.${n}` }]],
  ["visitors behind a proxy", (n: number) => [`/new-${n}`, 500, { headers: ["x-forwarded-for", `::${n}`] }]],
  ["an upstream that is away", (n: number) => [`/new-${n}`, 503, {}]],
] as [string, (n: number) => [string, number, object]][])("failures count for %s", (_, requestOf) => {
  const request = setUp();
  times(20, (n) => request(`/known-${n}`, 200));
  request("/orders/ORD-A1", 200);
  times(1000, (n) => request(`/scan-${n}`, n % 2 ? 404 : 500, { address: "198.51.100.1" }));
  expect(counted(times(20, (n) => request(...requestOf(n))))).toBe(20);
});
