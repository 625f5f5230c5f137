import { expect, spyOn, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { connectionPair } from "../../sim/devices/raw_connection.ts";
import { Tunnel, type TunnelOptions } from "./tunnel.ts";
import type { TunnelStream } from "./tunnel_stream.ts";

function connect(serve: TunnelOptions["serve"]) {
  const clock = new VirtualClock();
  const link = { isUp: true };
  const [dialerConnection, acceptorConnection] = connectionPair(clock, () => link.isUp);
  const dialer = new Tunnel({ connection: dialerConnection, clock, isDialer: true, serve });
  const acceptor = new Tunnel({ connection: acceptorConnection, clock, isDialer: false, serve });
  return {
    clock,
    link,
    dialer,
    acceptor,
    dialerConnection,
    runToCompletion: <T>(work: Promise<T>) => clock.complete(work, 60_000),
  };
}

async function readAll(stream: TunnelStream): Promise<Buffer> {
  const chunks = [];
  for await (const { bytes } of stream.chunks()) chunks.push(bytes);
  return Buffer.concat(chunks);
}

const echo: TunnelOptions["serve"] = async (header, stream) => {
  stream.reply(header);
  for await (const { bytes, channel } of stream.chunks()) await stream.write(bytes, channel);
};

test("a stream opened by either side delivers data in order, even beyond one flow-control window", async () => {
  const { dialer, acceptor, runToCompletion } = connect(echo);
  const sent = Buffer.from(Array.from({ length: 3_000_000 }, (_, at) => at % 251));
  for (const tunnel of [dialer, acceptor]) {
    const stream = tunnel.open({ hello: 1 });
    void stream.write(sent).then(() => stream.end());
    expect(await runToCompletion(stream.peerReply)).toEqual({ hello: 1 });
    expect((await runToCompletion(readAll(stream))).equals(sent)).toBe(true);
  }
});

test("writeLast uses a single write only if the message is short", async () => {
  const { dialer, dialerConnection, runToCompletion } = connect(echo);
  const writes = spyOn(dialerConnection, "write");
  for (const length of [0, 100, 3_000_000]) {
    writes.mockClear();
    const sent = Buffer.alloc(length, 7);
    const stream = dialer.open("request");
    const [, received] = await runToCompletion(Promise.all([stream.writeLast(sent), readAll(stream)]));
    expect(received.equals(sent)).toBe(true);
    expect(writes.mock.calls.length === 1).toBe(length <= 100);
  }
});

test("a stream that is not read blocks only its own writer", async () => {
  let written = 0;
  const { dialer, clock, runToCompletion } = connect(async (header, stream) => {
    if (header !== "flood") return echo(header, stream);
    for (; ; written += 65_536) await stream.write(new Uint8Array(65_536));
  });
  dialer.open("flood");
  await clock.advance(5000);
  expect(written).toBe(512 * 1024);
  expect(await runToCompletion(dialer.open("other").peerReply)).toBe("other");
});

test("a reader receives the data sent before a failure, and then the error", async () => {
  const { dialer, runToCompletion } = connect(async (_header, stream) => {
    await stream.write(Buffer.from("half"));
    throw new Error("the disk failed");
  });
  const chunks = dialer.open(null).chunks();
  expect(String((await runToCompletion(chunks.next())).value?.bytes)).toBe("half");
  expect(await runToCompletion(chunks.next().catch(String))).toBe("Error: the disk failed");
});

test("an idle tunnel stays open, and a silent peer is detected within 13 seconds", async () => {
  const { dialer, acceptor, clock, link, runToCompletion } = connect(echo);
  const stream = dialer.open(null);
  await clock.advance(600_000);
  expect(stream.signal.aborted).toBe(false);
  link.isUp = false;
  const reasons = await clock.complete(Promise.all([dialer.closed, acceptor.closed]), 13_000);
  expect(reasons).toEqual(["no response for 10 s", "no response for 10 s"]);
  expect(stream.signal.aborted).toBe(true);
  expect(await runToCompletion(dialer.open(null).peerReply.catch(String))).toBe("Error: no response for 10 s");
});

test("invalid frames close the tunnel", async () => {
  const { acceptor, dialerConnection, runToCompletion } = connect(echo);
  await dialerConnection.write(Buffer.from("GET / HTTP/1.1\r\n\r\n"));
  expect(await runToCompletion(acceptor.closed)).toStartWith("the peer sent a frame of");
});
