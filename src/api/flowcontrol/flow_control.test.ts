import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import type { Attributes } from "../authorization.ts";
import { FlowControl } from "./flow_control.ts";

const request = (name: string, ...groups: string[]): Attributes => ({
  identity: { name, groups: [...groups, "system:authenticated"] },
  verb: "list",
  group: "",
  resource: "pods",
  namespace: "default",
});

function createFlowControl(options = {}) {
  const clock = new VirtualClock();
  const flowControl = new FlowControl({
    clock,
    flowSchemas: () => [],
    priorityLevels: () => [],
    seats: 49,
    ...options,
  });
  return { clock, flowControl };
}

/** A client that keeps `concurrency` requests of 100 ms each in flight. Records how long each request waited. */
function startClient(clock: VirtualClock, flowControl: FlowControl, name: string, concurrency: number) {
  const waitTimesMs: number[] = [];
  const counts = { served: 0, rejected: 0 };
  const requestLoop = async (): Promise<void> => {
    const requestedAtMs = clock.monotonicMs();
    try {
      const { release } = await flowControl.admit(request(name), { isStream: false });
      waitTimesMs.push(clock.monotonicMs() - requestedAtMs);
      await new Promise<void>((resolve) => clock.schedule(100, resolve));
      counts.served++;
      release();
    } catch {
      counts.rejected++;
      await new Promise<void>((resolve) => clock.schedule(1000, resolve));
    }
    return requestLoop();
  };
  for (let at = 0; at < concurrency; at++) void requestLoop();
  return { waits: waitTimesMs, counts };
}

test("a client with many requests does not starve a client with few", async () => {
  const { clock, flowControl } = createFlowControl();
  const greedy = startClient(clock, flowControl, "greedy", 2000);
  await clock.advance(1000);
  const modest = startClient(clock, flowControl, "modest", 1);
  await clock.advance(20_000);
  // The modest client waits for at most one request to finish. In a FIFO queue it would wait for many seconds.
  expect(Math.max(...modest.waits)).toBeLessThanOrEqual(100);
  expect(modest.counts.served).toBeGreaterThan(90);
  expect(greedy.counts.served).toBeGreaterThan(500);
  expect(greedy.counts.rejected).toBeGreaterThan(1000);
});

test("a client with requests that never finish cannot take all concurrency slots", async () => {
  const { flowControl } = createFlowControl();
  const admissions = Array.from({ length: 100 }, () => flowControl.admit(request("slow"), { isStream: false }));
  expect(admissions.filter((result) => !(result instanceof Promise)).length).toBeLessThan(40);
  expect(flowControl.admit(request("modest"), { isStream: false })).not.toBeInstanceOf(Promise);
});

test("administrators and nodes are served while other users wait", async () => {
  const { clock, flowControl } = createFlowControl();
  for (const name of ["greedy", "greedier"]) startClient(clock, flowControl, name, 2000);
  await clock.advance(1000);
  expect(flowControl.admit(request("admin", "system:masters"), { isStream: false })).not.toBeInstanceOf(Promise);
  expect(flowControl.admit(request("system:node:n1", "system:nodes"), { isStream: false })).not.toBeInstanceOf(Promise);
  expect(flowControl.admit(request("somebody"), { isStream: false })).toBeInstanceOf(Promise);
});

test("streams do not count against the concurrency limit, but are limited per client", async () => {
  const { flowControl } = createFlowControl({ maxStreamsPerFlow: 2 });
  const streams = [
    await flowControl.admit(request("ann"), { isStream: true }),
    await flowControl.admit(request("ann"), { isStream: true }),
  ];
  expect(() => flowControl.admit(request("ann"), { isStream: true })).toThrow(/too many requests/);
  await flowControl.admit(request("bob"), { isStream: true });
  streams[0]?.release();
  await flowControl.admit(request("ann"), { isStream: true });
  expect(flowControl.metrics().every(({ occupiedSeats }) => occupiedSeats === 0)).toBe(true);
});

test("a custom FlowSchema assigns a client's requests to another priority level", async () => {
  const metadata = (name: string) => ({ name, uid: `uid-${name}` });
  const level = (name: string, type: string, limited?: object) => ({
    metadata: metadata(name),
    spec: { type, ...limited },
  });
  const rules = [
    {
      subjects: [{ kind: "User", user: { name: "reporter" } }],
      resourceRules: [{ verbs: ["list"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"] }],
    },
  ];
  const { flowControl } = createFlowControl({
    priorityLevels: () => [
      level("exempt", "Exempt"),
      level("narrow", "Limited", { limited: { nominalConcurrencyShares: 1, limitResponse: { type: "Reject" } } }),
    ],
    flowSchemas: () => [
      { metadata: metadata("reports"), spec: { priorityLevelConfiguration: { name: "narrow" }, rules } },
    ],
    seats: 1,
  });
  expect(await flowControl.admit(request("reporter"), { isStream: false })).toMatchObject({
    flowSchemaUid: "uid-reports",
    priorityLevelUid: "uid-narrow",
  });
  expect(() => flowControl.admit(request("reporter"), { isStream: false })).toThrow(/too many requests/);
  expect(await flowControl.admit(request("ann"), { isStream: false })).toMatchObject({ flowSchemaUid: "" });
});
