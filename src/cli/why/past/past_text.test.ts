import { expect, test } from "bun:test";
import { noFaultText, pastSections } from "./past_text.ts";
import type { ExplainedTrouble } from "./read_past.ts";

const period = { startMs: 0, endMs: 60_000 };

const lists = { steps: [], failedPaths: [], slowPaths: [], errors: [], uncompared: [], logGaps: [] };
const trouble = { ...period, ...lists, downMs: 0, requests: 200, failures: 139 };

function textOf(fields: Partial<ExplainedTrouble>): string {
  const troubles = [{ ...trouble, ...fields }];
  return pastSections(
    { ...period, uptime: undefined, troubles, smallerTroubles: [], incidents: [], slowPaths: [], missing: [] },
    { nowMs: 60_000, width: 120, timeZone: "UTC", isAsked: false, command: (verb) => verb },
  ).join("\n");
}

test("failures beyond the paths that a search returns are on other paths, and not missing from the log", () => {
  const group = { status: 500, method: "GET", host: "shop", count: 1, firstMs: 0, lastMs: 0 };
  const paths = (length: number) => Array.from({ length }, (_, at) => ({ ...group, path: `/p${at}` }));
  expect(textOf({ failedPaths: paths(100) })).toMatch(/134 {2}on other paths\n {2}Full log/);
  expect(textOf({ failedPaths: paths(99) })).toMatch(/94 {2}on other paths\n +40 {2}not listed/);
});

test("the count of kills is a lower bound, and a gap within a minute names its time once", () => {
  const steps = [{ id: "OutOfMemory", atMs: 0, text: "killed", count: 9 }];
  const logGaps = [{ reason: "overrun", fromMs: 1000, toMs: 2000, message: "the disk was full" }] as const;
  expect(textOf({ steps, logGaps })).toMatch(/killed \(at least 9 times\).*lines at Thu 1 Jan 00:00 may be missing/s);
});

test("passing checks show that an outage is over, but not that a failing page works again", () => {
  expect(noFaultText({ troubles: [trouble] })).toContain("may still fail");
  for (const fields of [{ downMs: 60_000 }, { failures: 0 }])
    expect(noFaultText({ troubles: [{ ...trouble, ...fields }] })).toBe("No problems at the moment.");
});
