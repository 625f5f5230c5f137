/** The backend and the load generator of the Service proxy benchmark. */
import { realClock } from "../../src/env/real/clock.ts";

export const backend = { address: "10.42.0.5", ports: { reply: 18080, bulk: 18081, udp: 18082 } } as const;
const requestBytes = 128;
const replyBytes = 256;

/**
 * Serves three ports: one returns 256 bytes for every 128 received, one sends an endless stream, and one echoes UDP
 * datagrams.
 */
export async function serveBackend(): Promise<void> {
  const reply = new Uint8Array(replyBytes).fill(114);
  const block = new Uint8Array(256 * 1024).fill(98);
  const fillSocket = (socket: { write(chunk: Uint8Array): number }) => {
    while (socket.write(block) === block.length);
  };
  const hostname = "0.0.0.0";
  Bun.listen<{ received: number }>({
    hostname,
    port: backend.ports.reply,
    socket: {
      open(socket) {
        socket.data = { received: 0 };
      },
      data(socket, chunk) {
        socket.data.received += chunk.length;
        for (; socket.data.received >= requestBytes; socket.data.received -= requestBytes) socket.write(reply);
      },
    },
  });
  Bun.listen({ hostname, port: backend.ports.bulk, socket: { open: fillSocket, drain: fillSocket, data() {} } });
  const udp = await Bun.udpSocket({
    hostname,
    port: backend.ports.udp,
    socket: { data: (_socket, datagram, port, address) => void udp.send(datagram, port, address), error() {} },
  });
  console.log("listening");
}

export type LoadKind = "bulk" | "requests" | "connections" | "udp";

/** Runs one measurement. Prints the rate (operations or MiB per second) and the p99 latency in ms. */
export async function load(kind: string, address: string, port: number, streams: number, seconds: number) {
  const request = new Uint8Array(requestBytes).fill(113);
  let count = 0;
  let failures = 0;
  let isCounting = false;
  const times: number[] = [];
  const recordOperation = (sinceMs: number) => {
    count++;
    if (isCounting) times.push(realClock.monotonicMs() - sinceMs);
  };
  const recordBytes = ({ length }: Uint8Array) => {
    count += length / 2 ** 20;
  };
  const target = { hostname: address, port };
  for (let n = 0; n < streams; n++)
    if (kind === "bulk") await Bun.connect({ ...target, socket: { data: (_socket, chunk) => recordBytes(chunk) } });
    else if (kind === "requests") {
      let received = 0;
      let sentMs = 0;
      const send = (socket: { write(chunk: Uint8Array): number }) => {
        sentMs = realClock.monotonicMs();
        socket.write(request);
      };
      await Bun.connect({
        ...target,
        socket: {
          open: send,
          data(socket, chunk) {
            received += chunk.length;
            if (received < replyBytes) return;
            received -= replyBytes;
            recordOperation(sentMs);
            send(socket);
          },
        },
      });
    } else if (kind === "connections") {
      const next = () => {
        let received = 0;
        const sinceMs = realClock.monotonicMs();
        Bun.connect({
          ...target,
          socket: {
            open: (socket) => void socket.write(request),
            data(socket, chunk) {
              received += chunk.length;
              if (received < replyBytes) return;
              recordOperation(sinceMs);
              socket.end();
            },
            close() {
              if (received < replyBytes) failures++;
              next();
            },
            connectError() {
              failures++;
            },
          },
        }).catch(next);
      };
      next();
    } else {
      let sentMs = 0;
      const socket = await Bun.udpSocket({
        connect: target,
        socket: {
          data() {
            recordOperation(sentMs);
            send();
          },
          error() {},
        },
      });
      const send = () => {
        sentMs = realClock.monotonicMs();
        socket.send("x".repeat(64));
      };
      send();
    }
  const sleep = (ms: number) => new Promise<void>((resolve) => realClock.schedule(ms, resolve));
  await sleep(200);
  isCounting = true;
  const [before, fromMs] = [count, realClock.monotonicMs()];
  await sleep(seconds * 1000);
  const perSecond = ((count - before) * 1000) / (realClock.monotonicMs() - fromMs);
  times.sort((a, b) => a - b);
  if (failures > 0) console.error(`bench: ${failures} connections failed (${kind} to ${address}:${port})`);
  console.log(`${perSecond} ${times[Math.floor(times.length * 0.99)] ?? 0}`);
  process.exit(0);
}
