import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { KubeletOperationMetrics } from "./operation_metrics.ts";

test("each termination of a container is counted once, by its type, exit code and reason", () => {
  const metrics = new KubeletOperationMetrics(new VirtualClock());
  const pod = (init: object, main: object) => ({
    status: {
      initContainerStatuses: [{ name: "init", state: init }],
      containerStatuses: [{ name: "main", state: main }],
    },
  });
  const running = { running: {} };
  const completed = { terminated: { exitCode: 0, reason: "Completed" } };
  const crashed = { terminated: { exitCode: 139, reason: "Error" } };
  const history = [
    { status: {} },
    ...[running, crashed, crashed, running, crashed].map((main) => pod(completed, main)),
  ];
  for (let index = 1; index < history.length; index++)
    metrics.countTerminations(history[index] as never, history[index - 1] as never);
  expect(metrics.terminations.family().samples).toEqual([
    { labels: { container_type: "init_container", exit_code: "0", reason: "Completed" }, value: 1 },
    { labels: { container_type: "container", exit_code: "139", reason: "Error" }, value: 2 },
  ]);
});
