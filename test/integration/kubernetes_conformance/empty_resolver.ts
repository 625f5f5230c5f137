/** A DNS server for which no name exists: `bun empty_resolver.ts ADDRESS`. Without one, each lookup would time out. */
import { createSocket } from "node:dgram";
import { decode, encode, RECURSION_AVAILABLE, RECURSION_DESIRED } from "dns-packet";

const nxdomain = 3;
const socket = createSocket("udp4");
socket.on("message", (query, { port, address }) => {
  const { id, questions } = decode(query);
  const flags = RECURSION_DESIRED | RECURSION_AVAILABLE | nxdomain;
  socket.send(encode({ type: "response", id, flags, questions }), port, address);
});
socket.bind(53, process.argv[2]);
