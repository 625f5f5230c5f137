import { describe, expect, test } from "bun:test";
import { VirtualClock } from "../../../sim/clock.ts";
import { Balancer } from "../../balancer.ts";
import type { EndpointAddress } from "../../state.ts";
import { RelayedConnection } from "./relay.ts";
import type { Stream, StreamConnectCallbacks, StreamEvents, TcpSockets } from "./stream.ts";

/**
 * A stream that records its calls. "halfClose" means that a FIN was sent. Set `full` to simulate a full write buffer.
 */
class RecordingStream implements Stream {
  readonly calls: string[] = [];
  full = false;
  write(chunk: Uint8Array): boolean {
    this.calls.push(`write ${new TextDecoder().decode(chunk.subarray(0, 20))}`);
    return !this.full;
  }
  pause = () => void this.calls.push("pause");
  resume = () => void this.calls.push("resume");
  halfClose = () => void this.calls.push("halfClose");
  close = () => void this.calls.push("close");
  reset = () => void this.calls.push("reset");
  enableKeepAlive = () => void this.calls.push("keepAlive");
}

interface Attempt {
  readonly endpoint: EndpointAddress;
  readonly callbacks: StreamConnectCallbacks;
  cancelled: boolean;
}

function setUpRelay(endpointCount: number) {
  const clock = new VirtualClock();
  const attempts: Attempt[] = [];
  const sockets: TcpSockets = {
    listen: () => Promise.reject(new Error("not here")),
    connect(endpoint, callbacks) {
      const attempt = { endpoint, callbacks, cancelled: false };
      attempts.push(attempt);
      return {
        cancel() {
          attempt.cancelled = true;
        },
      };
    },
  };
  const balancer = new Balancer({ nowMs: () => clock.monotonicMs() });
  balancer.setEndpoints(Array.from({ length: endpointCount }, (_, n) => ({ address: "10.42.0.5", port: n })));
  const client = new RecordingStream();
  const state = { onFinishedCalls: 0 };
  const connection = new RelayedConnection(client, () => "10.42.0.9", {
    sockets,
    balancer,
    clock,
    connectTimeoutMs: 2000,
    maxAttempts: 8,
    onFinished: () => {
      state.onFinishedCalls++;
    },
  });
  const backend = new RecordingStream();
  /** Makes the last connection attempt succeed, and returns the relay's handlers for the backend's events. */
  const connectBackend = (): StreamEvents => {
    const events = attempts.at(-1)?.callbacks.opened(backend);
    if (events === undefined) throw new Error("nothing was tried");
    return events;
  };
  return {
    connection,
    client,
    backend,
    attempts,
    clock,
    state,
    connectBackend,
    fromClient: connection.clientEvents,
  };
}
const bytesOf = (value: string) => new TextEncoder().encode(value);

describe("RelayedConnection", () => {
  test("buffers the client's data and FIN across a failed connection attempt, then forwards them in order", () => {
    const { fromClient, attempts, connectBackend, backend } = setUpRelay(2);
    fromClient.data(bytesOf("one"));
    attempts[0]?.callbacks.failed(new Error("refused"));
    fromClient.data(bytesOf("two"));
    fromClient.ended();
    connectBackend();
    expect(attempts.map(({ endpoint }) => endpoint.port)).toEqual([0, 1]);
    expect(backend.calls).toEqual(["write one", "write two", "halfClose"]);
  });

  test("pauses the client once over 64 KiB is buffered, and resumes it when the backend connects", () => {
    const { fromClient, client, connectBackend } = setUpRelay(1);
    fromClient.data(new Uint8Array(64 * 1024));
    expect(client.calls).toEqual([]);
    fromClient.data(bytesOf("more"));
    expect(client.calls).toEqual(["pause"]);
    connectBackend();
    expect(client.calls).toEqual(["pause", "resume"]);
  });

  test("pauses the client while previously buffered data fills the backend's write buffer", () => {
    const { fromClient, client, backend, connectBackend } = setUpRelay(1);
    backend.full = true;
    fromClient.data(bytesOf("early"));
    const fromBackend = connectBackend();
    expect(client.calls).toEqual(["pause"]);
    fromBackend.drained();
    expect(client.calls).toEqual(["pause", "resume"]);
  });

  test("a backend that does not accept within 2 s is abandoned for the next one", async () => {
    const { attempts, clock, client, connectBackend } = setUpRelay(2);
    await clock.advance(1999);
    expect(attempts).toHaveLength(1);
    await clock.advance(1);
    expect(attempts.map(({ cancelled }) => cancelled)).toEqual([true, false]);
    connectBackend();
    await clock.advance(10_000);
    expect(client.calls).toEqual([]);
  });

  test("resets the client after eight endpoints have failed", async () => {
    const { attempts, clock, client, state } = setUpRelay(20);
    for (let n = 0; n < 8; n++) attempts[n]?.callbacks.failed(new Error("refused"));
    await clock.advance(1);
    expect(attempts).toHaveLength(8);
    expect(client.calls).toEqual(["reset"]);
    expect(state.onFinishedCalls).toBe(1);
  });

  test("a client that disconnects cancels the connection attempt", async () => {
    const { fromClient, attempts, clock, state } = setUpRelay(3);
    fromClient.closed(new Error("ECONNRESET"));
    expect(attempts[0]?.cancelled).toBe(true);
    await clock.advance(10_000);
    expect(attempts).toHaveLength(1);
    expect(state.onFinishedCalls).toBe(1);
  });

  test("closes both sides after two FINs, in either order", () => {
    for (const clientFirst of [true, false]) {
      const { fromClient, client, backend, connectBackend, state } = setUpRelay(1);
      const fromBackend = connectBackend();
      const [first, second] = clientFirst ? [fromClient, fromBackend] : [fromBackend, fromClient];
      const [firstStream, secondStream] = clientFirst ? [client, backend] : [backend, client];
      first.ended();
      expect(secondStream.calls).toEqual(["halfClose"]);
      expect(firstStream.calls).toEqual([]);
      second.ended();
      expect(firstStream.calls).toEqual(["close"]);
      expect(secondStream.calls).toEqual(["halfClose", "close"]);
      second.closed(undefined);
      expect(state.onFinishedCalls).toBe(0);
      first.closed(undefined);
      expect(state.onFinishedCalls).toBe(1);
    }
  });

  test("treats a close without an end event as a FIN", () => {
    const { fromClient, client, backend, connectBackend, state } = setUpRelay(1);
    const fromBackend = connectBackend();
    fromClient.ended();
    // If the proxy has already sent its FIN, Bun reports the peer's FIN only as a close, without an `end` event.
    fromBackend.closed(undefined);
    expect(client.calls).toEqual(["close"]);
    expect(backend.calls).toEqual(["halfClose"]);
    fromClient.closed(undefined);
    expect(state.onFinishedCalls).toBe(1);
  });

  test("resets a client that sends data after the backend has closed", () => {
    const { fromClient, client, connectBackend, state } = setUpRelay(1);
    const fromBackend = connectBackend();
    fromBackend.closed(undefined);
    fromClient.data(bytesOf("anyone?"));
    expect(client.calls).toEqual(["halfClose", "reset"]);
    expect(state.onFinishedCalls).toBe(1);
  });

  test("keep-alive is enabled once on both sides, after the backend connects", () => {
    const { connection, client, backend, connectBackend } = setUpRelay(1);
    connection.enableKeepAlive();
    connectBackend();
    connection.enableKeepAlive();
    connection.enableKeepAlive();
    expect([client.calls, backend.calls]).toEqual([["keepAlive"], ["keepAlive"]]);
  });
});
