import { expect, test } from "bun:test";
import {
  asEvent,
  type HistoryEvent,
  mergeServerCopies,
  toHistoryEventWithLogLines,
  withoutRunOutput,
} from "./history_event.ts";

const entry = (kind: string, name: string, fields: Partial<HistoryEvent> = {}): HistoryEvent => ({
  namespace: "shop",
  kind,
  name,
  type: "Warning",
  reason: "Test",
  message: "",
  by: "",
  uid: name,
  firstMs: 0,
  lastMs: 0,
  count: 1,
  before: 0,
  ...fields,
});

test.each([
  ["web-5d9c7b6f84-x2x2x", undefined, true],
  ["web-tidy-29971234-x2x2x", undefined, true],
  ["release-x2x2x", undefined, true],
  ["db-0", undefined, true],
  ["bare", false, true],
  ["web-run-x2x2x2x2x2x2", undefined, false],
  ["release-1", undefined, false],
  ["test-https", undefined, false],
  ["web-5d9c7b6f84-x2x2x", true, false],
])("whether a viewer gets the last lines of %s with the mark %p is %p, from any server", (pod, isRun, isShown) => {
  const own = entry("Pod", pod, { lastLines: ["line"], isRun });
  const fromPeer = toHistoryEventWithLogLines(asEvent(own));
  const withEarlierRelease = mergeServerCopies(own, { ...own, isRun: undefined });
  for (const crash of [own, fromPeer, withEarlierRelease]) {
    const [result] = withoutRunOutput([crash, entry("Job", "release"), entry("StatefulSet", "db")]);
    expect(result?.lastLines).toEqual(isShown ? ["line"] : undefined);
  }
});
