/**
 * Run by ipv6_scenario.ts in another network namespace. It answers on TCP and UDP port 8080 with the client's address
 * and a newline. For each line on its standard input, it sends a router advertisement for 2001:db8:1::/64 on eth0.
 */
import { dlopen } from "bun:ffi";
import { createSocket } from "node:dgram";
import { createServer } from "node:net";
import { createInterface } from "node:readline";

const answer = (address = "") => `${address.replace("::ffff:", "")}\n`;
const udp = createSocket("udp6");
udp.on("message", (_, from) => udp.send(answer(from.address), from.port, from.address));
udp.bind(8080, () =>
  createServer((socket) => socket.on("error", () => {}).end(answer(socket.remoteAddress))).listen(8080, "::", () =>
    console.log("listening"),
  ),
);

const { symbols: libc } = dlopen("libc.so.6", {
  socket: { args: ["i32", "i32", "i32"], returns: "i32" },
  setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" },
  sendto: { args: ["i32", "ptr", "u64", "i32", "ptr", "u32"], returns: "i64" },
  if_nametoindex: { args: ["ptr"], returns: "u32" },
});
const afInet6 = 10;
const sockRaw = 3;
const icmpv6 = 58;
const ipprotoIpv6 = 41;
const multicastHops = 18;
const fromHex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex");

for await (const _ of createInterface({ input: process.stdin })) {
  const socket = libc.socket(afInet6, sockRaw, icmpv6);
  libc.setsockopt(socket, ipprotoIpv6, multicastHops, Int32Array.of(255), 4);
  const allNodes = fromHex("0a00 0000 00000000 ff020000000000000000000000000001 00000000");
  allNodes.writeUInt32LE(libc.if_nametoindex(Buffer.from("eth0\0")), 24);
  const header = "8600 0000 4000 0708 00000000 00000000";
  const packet = fromHex(`${header} 0304 40c0 00015180 00003840 00000000 20010db8000100000000000000000000`);
  libc.sendto(socket, packet, packet.length, 0, allNodes, allNodes.length);
}
process.exit(0);
