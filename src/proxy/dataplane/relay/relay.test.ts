import { describe, expect, test } from "bun:test";
import { VirtualClock } from "../../../sim/clock.ts";
import { Balancer } from "../../balancer.ts";
import type { EndpointAddress } from "../../state.ts";
import { Relay } from "./relay.ts";
import type { ConnectOutcome, Stream, StreamEvents, TcpSockets } from "./stream.ts";

/** A stream that records its calls. "finish" means that a FIN was sent. Set `full` to simulate a full write buffer. */
class RecordingStream implements Stream {
  readonly calls: string[] = [];
  full = false;
  write(chunk: Uint8Array): boolean {
    this.calls.push(`write ${new TextDecoder().decode(chunk.subarray(0, 20))}`);
    return !this.full;
  }
  pause = () => void this.calls.push("pause");
  resume = () => void this.calls.push("resume");
  finish = () => void this.calls.push("finish");
  close = () => void this.calls.push("close");
  reset = () => void this.calls.push("reset");
  keepAlive = () => void this.calls.push("keepAlive");
}

interface Attempt {
  readonly endpoint: EndpointAddress;
  readonly outcome: ConnectOutcome;
  cancelled: boolean;
}

function setUpRelay(endpointCount: number) {
  const clock = new VirtualClock();
  const attempts: Attempt[] = [];
  const sockets: TcpSockets = {
    listen: () => Promise.reject(new Error("not here")),
    connect(endpoint, outcome) {
      const attempt = { endpoint, outcome, cancelled: false };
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
  const state = { finished: 0 };
  const connection = new Relay(client, () => "10.42.0.9", {
    sockets,
    balancer,
    clock,
    connectTimeoutMs: 2000,
    maxAttempts: 8,
    onFinished: () => {
      state.finished++;
    },
  });
  const backend = new RecordingStream();
  /** Makes the last connection attempt succeed, and returns the relay's handlers for the backend's events. */
  const connectBackend = (): StreamEvents => {
    const events = attempts.at(-1)?.outcome.opened(backend);
    if (events === undefined) throw new Error("nothing was tried");
    return events;
  };
  return {
    subject: connection,
    client,
    backend,
    attempts,
    clock,
    state,
    open: connectBackend,
    fromClient: connection.clientEvents,
  };
}
const text = (value: string) => new TextEncoder().encode(value);

describe("Relay", () => {
  test("forwards early client data and FIN in order after a failed attempt", () => {
    const { fromClient, attempts, open, backend } = setUpRelay(2);
    fromClient.data(text("one"));
    attempts[0]?.outcome.failed(new Error("refused"));
    fromClient.data(text("two"));
    fromClient.ended();
    open();
    expect(attempts.map(({ endpoint }) => endpoint.port)).toEqual([0, 1]);
    expect(backend.calls).toEqual(["write one", "write two", "finish"]);
  });

  test("pauses a client that sends over 64 KiB until the backend connects", () => {
    const { fromClient, client, open } = setUpRelay(1);
    fromClient.data(new Uint8Array(64 * 1024));
    expect(client.calls).toEqual([]);
    fromClient.data(text("more"));
    expect(client.calls).toEqual(["pause"]);
    open();
    expect(client.calls).toEqual(["pause", "resume"]);
  });

  test("if early data fills the backend's buffer, the client is paused until it drains", () => {
    const { fromClient, client, backend, open } = setUpRelay(1);
    backend.full = true;
    fromClient.data(text("early"));
    const fromBackend = open();
    expect(client.calls).toEqual(["pause"]);
    fromBackend.drained();
    expect(client.calls).toEqual(["pause", "resume"]);
  });

  test("a backend that does not accept within 2 s is abandoned for the next one", async () => {
    const { attempts, clock, client, open } = setUpRelay(2);
    await clock.advance(1999);
    expect(attempts).toHaveLength(1);
    await clock.advance(1);
    expect(attempts.map(({ cancelled }) => cancelled)).toEqual([true, false]);
    open();
    await clock.advance(10_000);
    expect(client.calls).toEqual([]);
  });

  test("resets the client after eight endpoints have failed", async () => {
    const { attempts, clock, client, state } = setUpRelay(20);
    for (let n = 0; n < 8; n++) attempts[n]?.outcome.failed(new Error("refused"));
    await clock.advance(1);
    expect(attempts).toHaveLength(8);
    expect(client.calls).toEqual(["reset"]);
    expect(state.finished).toBe(1);
  });

  test("a client that disconnects cancels the connection attempt", async () => {
    const { fromClient, attempts, clock, state } = setUpRelay(3);
    fromClient.closed(new Error("ECONNRESET"));
    expect(attempts[0]?.cancelled).toBe(true);
    await clock.advance(10_000);
    expect(attempts).toHaveLength(1);
    expect(state.finished).toBe(1);
  });

  test("closes both sides after two FINs, in either order", () => {
    for (const clientFirst of [true, false]) {
      const { fromClient, client, backend, open, state } = setUpRelay(1);
      const fromBackend = open();
      const [first, second] = clientFirst ? [fromClient, fromBackend] : [fromBackend, fromClient];
      const [firstStream, secondStream] = clientFirst ? [client, backend] : [backend, client];
      first.ended();
      expect(secondStream.calls).toEqual(["finish"]);
      expect(firstStream.calls).toEqual([]);
      second.ended();
      expect(firstStream.calls).toEqual(["close"]);
      expect(secondStream.calls).toEqual(["finish", "close"]);
      second.closed(undefined);
      expect(state.finished).toBe(0);
      first.closed(undefined);
      expect(state.finished).toBe(1);
    }
  });

  test("treats a close without an end event as a FIN", () => {
    const { fromClient, client, backend, open, state } = setUpRelay(1);
    const fromBackend = open();
    fromClient.ended();
    // If the proxy has already sent its FIN, Bun reports the peer's FIN only as a close, without an `end` event.
    fromBackend.closed(undefined);
    expect(client.calls).toEqual(["close"]);
    expect(backend.calls).toEqual(["finish"]);
    fromClient.closed(undefined);
    expect(state.finished).toBe(1);
  });

  test("data for a closed side resets the other side", () => {
    const { fromClient, client, open, state } = setUpRelay(1);
    const fromBackend = open();
    fromBackend.closed(undefined);
    fromClient.data(text("anyone?"));
    expect(client.calls).toEqual(["finish", "reset"]);
    expect(state.finished).toBe(1);
  });

  test("keep-alive is enabled once on both sides, after the backend connects", () => {
    const { subject: connection, client, backend, open } = setUpRelay(1);
    connection.keepAlive();
    open();
    connection.keepAlive();
    connection.keepAlive();
    expect([client.calls, backend.calls]).toEqual([["keepAlive"], ["keepAlive"]]);
  });
});
