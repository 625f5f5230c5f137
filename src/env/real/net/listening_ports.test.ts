import { expect, test } from "bun:test";
import { createServer } from "node:net";
import { parseSockets, readListeningPorts } from "./listening_ports.ts";

const tcp = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 00000000:0016 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 18437 1 0000000000000000 100 0 0 10 0
   1: 0100007F:0277 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 20054 1 0000000000000000 100 0 0 10 0
   2: 070200C0:0016 090200C0:D8F2 01 00000000:00000000 02:000A7214 00000000     0        0 21032 4 0000000000000000 20 4 29 10 -1
`;
const udp6 = `  sl  local_address                         remote_address                        st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops
 1044: 00000000000000000000000000000000:0035 00000000000000000000000000000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 16551 2 0000000000000000 0
 1045: 0000000000000000FFFF0000070200C0:0044 00000000000000000000000000000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 16552 2 0000000000000000 0
 1046: 000080FE00000000FF565000A36A1DFE:0222 00000000000000000000000000000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 16553 2 0000000000000000 0
 1047: 00000000000000000000000000000000:C001 00000000000000000000000000000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 16554 2 0000000000000000 0
`;

test("listening sockets are parsed, and established connections and UDP clients are skipped", () => {
  expect(parseSockets(tcp, "TCP")).toEqual([
    { protocol: "TCP", address: "0.0.0.0", port: 22 },
    { protocol: "TCP", address: "127.0.0.1", port: 631 },
  ]);
  expect(parseSockets(udp6, "UDP")).toEqual([
    { protocol: "UDP", address: "0.0.0.0", port: 53 },
    { protocol: "UDP", address: "192.0.2.7", port: 68 },
  ]);
});

test("a tunnel's port in the ephemeral range is listed only while its device exists", async () => {
  const socket = { protocol: "UDP", address: "0.0.0.0", port: 51_820 } as const;
  expect(await readListeningPorts({ device: "lo", port: 51_820 })).toContainEqual(socket);
  expect(await readListeningPorts({ device: "absent0", port: 51_820 })).not.toContainEqual(socket);
});

test("a local server's port is listed", async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  const port = typeof address === "object" ? address?.port : undefined;
  expect(await readListeningPorts()).toContainEqual({ protocol: "TCP", address: "127.0.0.1", port: port ?? 0 });
  server.close();
});
