import { expect, test } from "bun:test";
import { PathHistory } from "./path_history.ts";

function setUp() {
  const history = new PathHistory();
  return (target: string, status: number, { seconds = 0, address = "192.0.2.1", headers = [] as string[] } = {}) =>
    history.judge(
      { address: () => address },
      { method: "GET", target, headers },
      { status, durationMs: seconds * 1000, nowMs: 0 },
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
  expect([leave("/new"), leave("/new"), leave("/new", { address: "192.0.2.2" })]).toEqual([0, 0, 504]);
});

test("a scanner's failures do not count, also if it repeats its list", () => {
  const request = setUp();
  expect(counted(times(100, (n) => request(`/wp-${n % 25}.php`, 500)))).toBe(3);
});

test.each([
  ["a page that one visitor keeps asking for", () => ["/checkout", 500, {}]],
  ["pages that differ in an ID", (n: number) => [`/order/${n}`, 500, {}]],
  ["pages that have worked", (n: number) => [`/known-${n}`, 500, {}]],
  ["several visitors", (n: number) => [`/new-${n}`, 500, { address: `192.0.2.${n}` }]],
  ["visitors behind a proxy", (n: number) => [`/new-${n}`, 500, { headers: ["x-forwarded-for", `::${n}`] }]],
  ["an upstream that is away", (n: number) => [`/new-${n}`, 503, {}]],
] as [string, (n: number) => [string, number, object]][])("failures count for %s", (_, requestOf) => {
  const request = setUp();
  times(20, (n) => request(`/known-${n}`, 200));
  times(1000, (n) => request(`/scan-${n}`, n % 2 ? 404 : 500, { address: "198.51.100.1" }));
  expect(counted(times(20, (n) => request(...requestOf(n))))).toBe(20);
});
