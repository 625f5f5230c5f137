/**
 * `serve ADDRESS KEY CERTIFICATE` replies with the protocol's name on ports 7001 (TCP), 7002 (UDP) and 7003 (TLS).
 * `call ADDRESS PROTOCOL PORT [SERVER-NAME]` prints the reply, "rejected" or "timeout".
 */
import dgram from "node:dgram";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import net from "node:net";
import tls from "node:tls";

const [command, host = "", ...rest] = process.argv.slice(2);

if (command === "serve") {
  const [key, cert] = rest.map((path) => readFileSync(path));
  const reply = (text: string) => (socket: net.Socket) => void socket.on("error", () => {}).end(text);
  const udp = dgram.createSocket("udp4").on("message", (_, { address, port }) => udp.send("udp", port, address));
  const servers = [
    net.createServer(reply("tcp")).listen(7001, host),
    udp.bind(7002, host),
    tls.createServer({ key, cert }, reply("tls")).listen(7003, host),
  ];
  await Promise.all(servers.map((server) => once(server, "listening")));
  console.log("ready");
} else {
  const [protocol, portText, servername] = rest;
  const port = Number(portText);
  const finish = (result: unknown) => {
    console.log(String(result));
    process.exit(0);
  };
  setTimeout(finish, 2000, "timeout");
  if (protocol === "udp") dgram.createSocket("udp4").on("message", finish).send("hello", port, host);
  else {
    const socket =
      protocol === "tls" ? tls.connect({ host, port, servername, rejectUnauthorized: false }) : net.connect(port, host);
    socket
      .on("data", finish)
      .on("error", () => finish("rejected"))
      .on("close", () => finish("rejected"));
  }
}
