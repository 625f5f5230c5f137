/**
 * Small clients and servers that tests start inside network namespaces:
 * - `listen tcp|udp ADDRESS PORT NAME` prints "listening", and responds to each message with "NAME message".
 * - `request tcp|udp ADDRESS PORT TEXT MS` prints the response, or the error's code.
 * - `lookup SERVER NAME` queries a DNS server, and prints the number of addresses and the first one.
 * - `keep ADDRESS PORT` keeps one TCP connection open, sends each line of standard input, and prints the responses.
 * - `keep-udp ADDRESS PORT` does the same with one UDP socket.
 * - `control DIRECTORY VERSION STATE EXECUTABLE ARGS...` acts as a control plane: it connects, applies STATE, prints
 *   the proxy's PID and keeps running.
 */
import dgram from "node:dgram";
import { Resolver } from "node:dns/promises";
import net from "node:net";
import { createInterface } from "node:readline";
import { realClock } from "../../../env/real/clock.ts";

const [verb = "", ...args] = process.argv.slice(2);

function codeOf(error: Error): string {
  return "code" in error ? String(error.code) : error.message;
}

function listen(protocol: string, address: string, port: number, name: string): void {
  if (protocol === "udp") {
    const socket = dgram.createSocket("udp4");
    socket.on("message", (text, from) => socket.send(`${name} ${text}`, from.port, from.address));
    socket.bind(port, address, () => console.log("listening"));
    return;
  }
  const server = net.createServer((socket) => {
    socket.on("error", () => {});
    socket.on("data", (text) => socket.write(`${name} ${text}`));
  });
  server.listen(port, address, () => console.log("listening"));
}

function request(protocol: string, address: string, port: number, text: string, timeoutMs: number): void {
  const finish = (response: string) => {
    console.log(response);
    process.exit(0);
  };
  realClock.schedule(timeoutMs, () => finish("TIMEOUT"));
  if (protocol === "udp") {
    const socket = dgram.createSocket("udp4");
    socket.on("error", (error) => finish(codeOf(error)));
    socket.on("message", (response) => finish(String(response)));
    socket.connect(port, address, () => socket.send(text, (error) => error && finish(codeOf(error))));
    return;
  }
  const socket = net.connect(port, address, () => socket.write(text));
  socket.on("error", (error) => finish(codeOf(error)));
  socket.on("data", (response) => finish(String(response)));
  socket.on("end", () => finish("FIN"));
}

/** Resolves a name as applications do: over UDP, then over TCP if the response is truncated. */
async function lookup(server: string, name: string): Promise<void> {
  const resolver = new Resolver({ timeout: 2000, tries: 1 });
  resolver.setServers([server]);
  const found = await resolver.resolve4(name).catch((error: Error) => codeOf(error));
  console.log(typeof found === "string" ? found : `${found.length} ${found.sort()[0]}`);
  process.exit(0);
}

function sendStdinOverTcp(address: string, port: number): void {
  const socket = net.connect(port, address, () => console.log("connected"));
  socket.on("error", (error) => console.log(codeOf(error)));
  socket.on("data", (response) => console.log(String(response)));
  socket.on("close", () => process.exit(0));
  createInterface({ input: process.stdin }).on("line", (line) => socket.write(line));
}

function sendStdinOverUdp(address: string, port: number): void {
  const socket = dgram.createSocket("udp4");
  socket.on("error", (error) => console.log(codeOf(error)));
  socket.on("message", (response) => console.log(String(response)));
  socket.connect(port, address, () => console.log("ready"));
  createInterface({ input: process.stdin }).on("line", (line) => socket.send(line));
}

async function actAsControlPlane(directory: string, version: string, state: string, command: string[]): Promise<void> {
  // Imported here, because the tests start hundreds of clients that do not need these modules.
  const { createLog } = await import("../../../env/real/log.ts");
  const { checkState } = await import("../control/protocol.ts");
  const { connectProxy } = await import("../control/spawn.ts");
  const [executable = "", ...remainingArgs] = command;
  const write = (line: string) => console.error(line);
  const log = createLog({ level: "info", format: "text", clock: realClock, write });
  const link = await connectProxy({ directory, executable, args: remainingArgs, version, clock: realClock, log });
  await link.apply(checkState(JSON.parse(state)));
  console.log(String(link.pid));
}

const [first = "", second = "", third = "", ...remainingArgs] = args;
if (verb === "listen") listen(first, second, Number(third), remainingArgs[0] ?? "");
else if (verb === "request") request(first, second, Number(third), remainingArgs[0] ?? "", Number(remainingArgs[1]));
else if (verb === "lookup") await lookup(first, second);
else if (verb === "keep") sendStdinOverTcp(first, Number(second));
else if (verb === "keep-udp") sendStdinOverUdp(first, Number(second));
else if (verb === "control") await actAsControlPlane(first, second, third, remainingArgs);
