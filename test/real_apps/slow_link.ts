/** Relays TCP on loopback like a distant, slow line. Usage: slow_link.ts PORT TARGET_PORT ROUND_TRIP_MS MBIT */
import { connect, createServer, type Socket } from "node:net";

const [port = 0, targetPort = 0, roundTripMs = 0, megabits = 0] = process.argv.slice(2).map(Number);

/** One direction, whose rate all connections share. */
function direction() {
  let freeAtMs = 0;
  return (from: Socket, to: Socket) => {
    let delivered: Promise<unknown> = Promise.resolve();
    const deliver = (bytes: number, action: () => void) => {
      freeAtMs = Math.max(freeAtMs, performance.now()) + (bytes * 8) / megabits / 1000;
      const due = Bun.sleep(freeAtMs + roundTripMs / 2 - performance.now());
      delivered = Promise.all([delivered, due]).then(action);
    };
    from.on("data", (chunk: Buffer) => deliver(chunk.length, () => to.write(chunk)));
    from.on("close", () => deliver(0, () => to.end()));
    from.on("error", () => to.destroy());
  };
}

const [up, down] = [direction(), direction()];
createServer((client) => {
  const target = connect(targetPort, "127.0.0.1");
  up(client, target);
  down(target, client);
}).listen(port, "127.0.0.1");
