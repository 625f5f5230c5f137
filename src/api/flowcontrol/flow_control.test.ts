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
  const flows = new FlowControl({ clock, flowSchemas: () => [], priorityLevels: () => [], seats: 49, ...options });
  return { clock, flows };
}

/** A client that keeps `concurrency` requests of 100 ms each in flight. Records how long each request waited. */
function client(clock: VirtualClock, flows: FlowControl, name: string, concurrency: number) {
  const waits: number[] = [];
  const counts = { served: 0, rejected: 0 };
  const requestLoop = async (): Promise<void> => {
    const from = clock.monotonicMs();
    try {
      // The second argument of `admit` is true for a long-running stream, such as a watch.
      const { release } = await flows.admit(request(name), false);
      waits.push(clock.monotonicMs() - from);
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
  return { waits, counts };
}

test("a client with many requests does not starve a client with few", async () => {
  const { clock, flows } = createFlowControl();
  const greedy = client(clock, flows, "greedy", 2000);
  await clock.advance(1000);
  const modest = client(clock, flows, "modest", 1);
  await clock.advance(20_000);
  // The modest client waits for at most one request to finish. In a FIFO queue it would wait for many seconds.
  expect(Math.max(...modest.waits)).toBeLessThanOrEqual(100);
  expect(modest.counts.served).toBeGreaterThan(90);
  expect(greedy.counts.served).toBeGreaterThan(500);
  expect(greedy.counts.rejected).toBeGreaterThan(1000);
});

test("a client with requests that never finish cannot take all concurrency slots", async () => {
  const { flows } = createFlowControl();
  const admissions = Array.from({ length: 100 }, () => flows.admit(request("slow"), false));
  expect(admissions.filter((result) => !(result instanceof Promise)).length).toBeLessThan(40);
  expect(flows.admit(request("modest"), false)).not.toBeInstanceOf(Promise);
});

test("administrators and nodes are served while other users wait", async () => {
  const { clock, flows } = createFlowControl();
  for (const name of ["greedy", "greedier"]) client(clock, flows, name, 2000);
  await clock.advance(1000);
  expect(flows.admit(request("admin", "system:masters"), false)).not.toBeInstanceOf(Promise);
  expect(flows.admit(request("system:node:n1", "system:nodes"), false)).not.toBeInstanceOf(Promise);
  expect(flows.admit(request("somebody"), false)).toBeInstanceOf(Promise);
});

test("streams do not count against the concurrency limit, but are limited per client", async () => {
  const { flows } = createFlowControl({ maxStreamsPerFlow: 2 });
  const streams = [await flows.admit(request("ann"), true), await flows.admit(request("ann"), true)];
  expect(() => flows.admit(request("ann"), true)).toThrow(/too many requests/);
  await flows.admit(request("bob"), true);
  streams[0]?.release();
  await flows.admit(request("ann"), true);
  expect(flows.metrics().every(({ occupiedSeats }) => occupiedSeats === 0)).toBe(true);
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
  const { flows } = createFlowControl({
    priorityLevels: () => [
      level("exempt", "Exempt"),
      level("narrow", "Limited", { limited: { nominalConcurrencyShares: 1, limitResponse: { type: "Reject" } } }),
    ],
    flowSchemas: () => [
      { metadata: metadata("reports"), spec: { priorityLevelConfiguration: { name: "narrow" }, rules } },
    ],
    seats: 1,
  });
  expect(await flows.admit(request("reporter"), false)).toMatchObject({
    flowSchema: "uid-reports",
    priorityLevel: "uid-narrow",
  });
  expect(() => flows.admit(request("reporter"), false)).toThrow(/too many requests/);
  expect(await flows.admit(request("ann"), false)).toMatchObject({ flowSchema: "" });
});
