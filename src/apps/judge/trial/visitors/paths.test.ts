import { expect, test } from "bun:test";
import { failureSince, hasAnsweredAgain, hasWorkedBefore, stateSince } from "./paths.ts";

/** One answer each second from the time 0: "." has worked, "x" is 500, "u" is 503, and " " is no request. */
function countsOf(answers: string) {
  return [...answers].flatMap((answer, second) => {
    const is = (wanted: string) => Number(answer === wanted);
    const atMs = second * 1000;
    return answer === " " ? [] : { fromMs: atMs, toMs: atMs, worked: is("."), failed: is("x"), unavailable: is("u") };
  });
}

test.each([
  ["...", true],
  ["..", false],
  ["..........x.......x.", true],
  ["xxxxxxxxxxxxxxxxx...", true],
  [".x.x.x.x.x.x.x.x.x.x", false],
  [`${".".repeat(100)}xxx`, false],
  [`${".".repeat(100)}uuu`, false],
  [`.....${" ".repeat(3600)}`, false],
])("the answers %j before a switch show a working path: %p", (answers, expected) => {
  expect(hasWorkedBefore(countsOf(`${answers}xxxxx`), answers.length * 1000, [])).toBe(expected);
});

test("the errors of a withdrawn release say nothing about its fallback", () => {
  expect(hasWorkedBefore(countsOf(".....xxxxx"), 10_000, [{ fromMs: 5000, toMs: 10_000 }])).toBe(true);
});

test.each([
  ["xxxxxxxxx           x", true],
  ["xxxxxxxx            x", false],
  ["x".repeat(20), false],
  ["xxxxxxxxxx.xxxxxxxxxx", true],
  ["xxx.xxx.xxx.xxx.xxx.x", false],
  ["u".repeat(60), false],
])("the answers %j fail a release: %p", (answers, expected) => {
  expect(failureSince(countsOf(`.....${answers}`), 5000) !== undefined).toBe(expected);
});

test("silence is neither a recovery nor a sign of an outside cause", () => {
  const after = (answers: string) => {
    const counts = countsOf(`...xx${answers}`);
    return [hasAnsweredAgain(counts, 4500), stateSince(counts, 4500)];
  };
  expect(["", "xx", "xxx", "x."].map(after)).toEqual([
    [false, undefined],
    [false, undefined],
    [false, "fails"],
    [true, "works"],
  ]);
});
