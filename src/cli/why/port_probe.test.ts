import { expect, test } from "bun:test";
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import type { Clock } from "../../env/clock.ts";
import { isPortClosed } from "./port_probe.ts";

const clock: Clock = { now: () => 0, monotonicMs: () => 0, schedule: () => ({ cancel: () => undefined }) };

/** Probes a fake pod that responds only after the client has half-closed the connection. */
function probe(errorText: string): Promise<boolean> {
  const halfClosed = Promise.withResolvers<void>();
  async function* messages() {
    await halfClosed.promise;
    // Channel 1 carries errors.
    if (errorText !== "") yield Uint8Array.of(1, ...new TextEncoder().encode(errorText));
  }
  const send = async (frame: Uint8Array) => {
    // The frame [255, 0] half-closes the data channel.
    if (frame.join() === "255,0") halfClosed.resolve();
  };
  const connection = { protocol: "v5.channel.k8s.io", messages: messages(), send, close: () => undefined };
  // Safe cast: the probe calls only `webSocket`.
  const api = { webSocket: async () => connection } as unknown as ApiConnection;
  return isPortClosed({ api, clock }, { namespace: "shop", name: "web" }, 80);
}

test("reports a port as closed only if the connection is refused", async () => {
  expect(await probe("")).toBe(false);
  expect(await probe("error forwarding port 80 to pod: timed out")).toBe(false);
  expect(await probe("error forwarding port 80 to pod: connection refused")).toBe(true);
});
