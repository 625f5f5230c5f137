import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { PodStatusWriter } from "./status_writer.ts";

const silentLog = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };

test.each([0, 1, 2, 3, 4, 5, 6])(
  "the last status is written if it is scheduled %d microtasks after the previous status",
  async (microtasks) => {
    for (const first of ["unchanged", "another"]) {
      let stored = { metadata: { name: "p", uid: "u", resourceVersion: "1" }, status: { message: "unchanged" } };
      const patch = async (_kind: unknown, _name: unknown, _type: unknown, { status }: typeof stored) =>
        (stored = { ...stored, status });
      const writer = new PodStatusWriter({ patch } as never, new VirtualClock(), silentLog, stored as never);
      const { signal } = new AbortController();
      writer.write(() => ({ message: first }), signal);
      for (let tick = 0; tick < microtasks; tick++) await undefined;
      writer.write(() => ({ message: "the last" }), signal);
      await writer.flushed();
      expect(stored.status.message).toBe("the last");
    }
  },
);
