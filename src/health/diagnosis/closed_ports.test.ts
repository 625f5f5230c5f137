import { expect, test } from "bun:test";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { CheckHistory } from "../../wherry_api/networking/check_history.ts";
import { outageStartMs } from "./closed_ports.ts";

function podStartedAt(startedMs: number): Observed<Pod> {
  const state = { running: { startedAt: new Date(startedMs).toISOString() } };
  // Safe cast: only the containers' statuses are read.
  return { status: { containerStatuses: [{ state }] } } as unknown as Observed<Pod>;
}

test("an outage starts with the first failed check, but only if the container's current run has answered", () => {
  const history = new CheckHistory();
  expect(history.record("web", false, 1000)).toBeUndefined();
  history.record("web", true, 10_000);
  history.record("web", false, 20_000);
  const lapse = history.record("web", false, 30_000);
  expect([0, 10_000, 25_000].map((ms) => outageStartMs([podStartedAt(ms)], [lapse]))).toEqual([
    20_000,
    undefined,
    undefined,
  ]);
});
