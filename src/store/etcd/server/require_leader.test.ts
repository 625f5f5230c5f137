import { expect, test } from "bun:test";
import {
  type GrpcError,
  grpcCodes,
  type ServerStream,
  type StreamMethod,
  type UnaryMethod,
} from "../../../protocols/grpc/grpc.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { withRequireLeader } from "./require_leader.ts";

const noLeader = { code: grpcCodes.unavailable, message: "etcdserver: no leader" };

function setup() {
  const clock = new VirtualClock();
  const state = { hasLeader: true, cancelCount: 0, checks: 0 };
  const method: StreamMethod = {
    kind: "stream",
    open: (call) => ({
      message: () => call.end(),
      halfClosed: () => undefined,
      cancelled: () => void state.cancelCount++,
    }),
  };
  const get: UnaryMethod = { kind: "unary", handle: (request) => request };
  const hasLeader = () => {
    state.checks++;
    return state.hasLeader;
  };
  const methods = withRequireLeader(
    new Map<string, StreamMethod | UnaryMethod>([
      ["/watch", method],
      ["/get", get],
    ]),
    hasLeader,
    clock,
  );
  const open = (requireLeaderHeader?: string) => {
    const endErrors: (GrpcError | undefined)[] = [];
    const call: ServerStream = {
      header: (name) => (name === "hasleader" ? requireLeaderHeader : undefined),
      send: () => true,
      queuedBytes: 0,
      drained: () => Promise.resolve(),
      end: (error) => void endErrors.push(error),
    };
    const watch = methods.get("/watch");
    if (watch?.kind !== "stream") throw new Error("a stream");
    return { endErrors, receiver: watch.open(call) };
  };
  return { clock, state, methods, open };
}

test("streams that require a leader end after three seconds without one", async () => {
  const { clock, state, open } = setup();
  const leaderStream = open("true");
  const plainStream = open();
  state.hasLeader = false;
  await clock.advance(2500);
  state.hasLeader = true;
  await clock.advance(1000);
  state.hasLeader = false;
  await clock.advance(2000);
  expect(leaderStream.endErrors).toEqual([]);
  await clock.advance(1000);
  expect(leaderStream.endErrors).toEqual([expect.objectContaining(noLeader)]);
  expect(plainStream.endErrors).toEqual([]);
  expect(state.cancelCount).toBe(1);
});

test("a stream opened during an election gets a three-second grace period", async () => {
  const { clock, state, open } = setup();
  state.hasLeader = false;
  const electionStream = open("true");
  await clock.advance(2500);
  state.hasLeader = true;
  await clock.advance(60_000);
  expect(electionStream.endErrors).toEqual([]);
  electionStream.receiver.cancelled();
  state.hasLeader = false;
  const partitionedStream = open("true");
  await clock.advance(3000);
  expect(partitionedStream.endErrors).toEqual([expect.objectContaining(noLeader)]);
});

test("the leader checks stop when all streams have ended", async () => {
  const { clock, state, open } = setup();
  const completed = open("true");
  const cancelled = open("true");
  completed.receiver.message(new Uint8Array());
  cancelled.receiver.cancelled();
  state.checks = 0;
  await clock.advance(10_000);
  expect(state.checks).toBe(0);
  expect(completed.endErrors).toEqual([undefined]);
  expect(cancelled.endErrors).toEqual([]);
  expect(state.cancelCount).toBe(1);
});

test("rejects a unary call that requires a leader when there is no leader", () => {
  const { state, methods } = setup();
  const get = methods.get("/get");
  if (get?.kind !== "unary") throw new Error("one answer");
  const callUnary = (requireLeaderHeader: string | undefined) =>
    get.handle(new Uint8Array(1), { onCancel: () => undefined, header: () => requireLeaderHeader });
  state.hasLeader = false;
  expect(callUnary(undefined)).toEqual(new Uint8Array(1));
  expect(() => callUnary("true")).toThrow(noLeader.message);
  state.hasLeader = true;
  expect(callUnary("true")).toEqual(new Uint8Array(1));
});
