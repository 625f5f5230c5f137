/**
 * Runs one side of a peer connection in a separate process, on Bun or Deno. The first line of standard input is the
 * configuration, as JSON. Each further line makes the process print its status. The process sends a numbered frame to
 * the other side every 50 ms.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { z } from "zod";
import { realClock } from "../../clock.ts";
import { createLog } from "../../log.ts";
import { realRandom } from "../../random.ts";
import { realPeerLink } from "../link.ts";

const sideConfig = z.object({
  identity: z.object({ certificatePem: z.string(), privateKeyPem: z.string() }),
  address: z.string(),
  port: z.number(),
  other: z.object({ publicKey: z.string(), addresses: z.array(z.string()) }),
});
export type SideConfig = z.infer<typeof sideConfig>;

/** The status of one side of the connection. */
export interface SideStatus {
  isConnected: boolean;
  /** When `isConnected` last changed, in milliseconds since the epoch. */
  changedMs: number;
  /** The number of the last frame received. */
  last: number;
  inOrder: boolean;
  readonly port: number;
}

export async function openSide({ identity, address, port, other }: SideConfig): Promise<SideStatus> {
  const side = { isConnected: false, changedMs: 0, last: 0, inOrder: true };
  const setConnected = (isConnected: boolean) => {
    side.isConnected = isConnected;
    side.changedMs = realClock.now();
  };
  const log = createLog({ level: "error", format: "text", clock: realClock, write: (line) => console.error(line) });
  const network = await realPeerLink({ clock: realClock, random: realRandom, log }).open(
    { listen: { address, port }, identity, clusterId: () => 7n },
    {
      admits: (key) => key === other.publicKey,
      received(_from, frame) {
        const number = new DataView(frame.buffer, frame.byteOffset).getUint32(0);
        side.inOrder &&= number > side.last;
        side.last = number;
      },
      connected: () => setConnected(true),
      disconnected: () => setConnected(false),
    },
  );
  network.setPeers([other]);
  let number = 0;
  const sendFrame = () => {
    const frame = new Uint8Array(100);
    new DataView(frame.buffer).setUint32(0, ++number);
    network.send(other.publicKey, frame);
    realClock.schedule(50, sendFrame);
  };
  sendFrame();
  return Object.assign(side, { port: network.port });
}

if (import.meta.main) {
  const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  const side = await openSide(sideConfig.parse(JSON.parse((await input.next()).value ?? "")));
  while (!(await input.next()).done) console.log(JSON.stringify(side));
  process.exit(0);
}
