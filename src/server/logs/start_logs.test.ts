import { expect, test } from "bun:test";
import type { ContainerConfig } from "../../node/container/runtime.ts";
import { keepingLogs } from "./start_logs.ts";

test("a debug container's lines are marked as those of a run, unlike the others of its pod", async () => {
  const pod = { namespace: "shop", name: "web-5d9c7b6f84-x2x2x", uid: "1" };
  const spec = { containers: [{ name: "web" }], ephemeralContainers: [{ name: "look" }] };
  const marks: Record<string, boolean> = {};
  const add = async (id: string, { isRun }: { isRun: boolean }) => Object.assign(marks, { [id]: isRun });
  const runtime = keepingLogs(
    { version: async () => ({}), createContainer: async (_: string, { name }: ContainerConfig) => name } as never,
    { pods: { list: () => [{ metadata: pod, spec }] }, namespaces: { list: () => [] } } as never,
    { nodeLogs: { add }, clock: { now: () => 0 } } as never,
    { stopSignal: AbortSignal.abort() } as never,
  );
  for (const name of ["web", "look"]) await runtime.createContainer("sandbox", { name, pod } as ContainerConfig);
  expect(marks).toEqual({ web: false, look: true });
});
