import { expect, test } from "bun:test";
import { crashReason } from "../../wherry_api/cluster/event_history.ts";
import { asEvent } from "../history/history_event.ts";
import { eventSteps, selectSteps } from "./period_steps.ts";

test("a late release is told in place of an earlier, lesser step", () => {
  const steps = [0, 1, 2, 3].map((atMs) => ({ atMs, text: "", count: 1, isMajor: atMs === 3 }));
  expect(selectSteps(steps, 3).map(({ atMs }) => atMs)).toEqual([0, 1, 3]);
});

test("the crash of a scheduled command is not told as one of its service", () => {
  const crash = asEvent({
    namespace: "shop",
    kind: "Pod",
    name: "web-report-29980437-f9zwj",
    uid: "u",
    by: "kubelet/n1",
    type: "Warning",
    reason: crashReason,
    message: "the container web exited: exit code 1",
    firstMs: 1000,
    lastMs: 9000,
    count: 3,
    before: 0,
  });
  expect(eventSteps([crash], [{ name: "web-report" }, { name: "web" }], [], { startMs: 0, endMs: 60_000 })).toEqual([
    { atMs: 1000, count: 3, text: "web-report: the container web exited: exit code 1" },
  ]);
});

test("a service's move is told, but not each run of a scheduled command", () => {
  const scheduled = (name: string) =>
    asEvent({
      namespace: "shop",
      kind: "Pod",
      name,
      uid: name,
      by: "scheduler",
      type: "Normal",
      reason: "Scheduled",
      message: `Successfully assigned shop/${name} to n2`,
      firstMs: 1000,
      lastMs: 1000,
      count: 1,
      before: 0,
    });
  const workloads = [{ name: "web" }, { name: "report", kind: "CronJob" }];
  expect(eventSteps(["web-1-a", "report-1-a"].map(scheduled), workloads, [], { startMs: 0, endMs: 9000 })).toEqual([
    { atMs: 1001, count: 1, text: "web got a new container on the server n2" },
  ]);
});
