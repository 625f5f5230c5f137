/**
 * HTTPS clients that never retry: `steady_clients.ts CERTIFICATE HOST ADDRESS...`. Each address gets three clients:
 * HTTP/1.1 with keep-alive, HTTP/1.1 with a new connection per request, and HTTP/2. They send POST requests, which a
 * proxy must not retry. Each request prints one line: the address, the client, and the status and body or the error.
 * Each client pauses for $PAUSE_MS (default: 50) between requests. The process exits when its standard input closes.
 */
import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { setTimeout as pause } from "node:timers/promises";
import { connect, type TLSSocket } from "node:tls";

const [certificate = "", host = "", ...addresses] = process.argv.slice(2);
const trust = { ca: readFileSync(certificate), servername: host };
const pauseMs = Number(process.env.PAUSE_MS ?? 50);

type SendRequest = () => Promise<string>;

function http1Client(address: string, keepAlive: boolean): SendRequest {
  let reusable: TLSSocket | undefined;
  return () =>
    new Promise((resolve) => {
      const socket = reusable ?? connect({ ...trust, host: address, port: 443 });
      reusable = undefined;
      const finish = (outcome: string) => {
        socket.off("data", onData).off("close", onClose).removeAllListeners("error");
        socket.on("error", () => {});
        resolve(outcome);
      };
      const onClose = () => finish("closed without an answer");
      let text = "";
      const onData = (chunk: Buffer) => {
        text += chunk;
        const [head = "", body] = text.split("\r\n\r\n");
        if (body === undefined || body.length < Number(/^content-length: (\d+)/im.exec(head)?.[1])) return;
        finish(`${head.split(" ")[1]} ${body}`);
        if (keepAlive && !/^connection: close/im.test(head)) reusable = socket;
        else socket.end();
      };
      if (socket.destroyed) return onClose();
      socket.on("data", onData).on("close", onClose);
      socket.on("error", (error: Error) => finish(error.message));
      socket.write(`POST / HTTP/1.1\r\nhost: ${host}\r\ncontent-length: 4\r\n\r\nahoy`);
    });
}

function http2Client(address: string): SendRequest {
  let reusable: ClientHttp2Session | undefined;
  const open = () => {
    const session = connectHttp2(`https://${address}`, trust);
    const discard = () => {
      if (reusable === session) reusable = undefined;
    };
    return session.on("goaway", discard).on("error", discard);
  };
  return () =>
    new Promise((resolve) => {
      reusable ??= open();
      const stream = reusable.request({ ":method": "POST", ":path": "/", ":authority": host });
      let text = "";
      stream.on("response", (headers) => {
        text = `${headers[":status"]} `;
      });
      stream.on("data", (chunk) => {
        text += chunk;
      });
      stream.on("error", (error) => resolve(error.message));
      stream.on("close", () => resolve(text || "closed without an answer"));
      stream.end("ahoy");
    });
}

async function sendForever(name: string, send: SendRequest): Promise<never> {
  for (;;) {
    console.log(`${name} ${(await send().catch(String)).replaceAll(/\s+/g, " ").trim()}`);
    await pause(pauseMs);
  }
}

for (const address of addresses) {
  sendForever(`${address} kept`, http1Client(address, true));
  sendForever(`${address} new`, http1Client(address, false));
  sendForever(`${address} h2`, http2Client(address));
}
process.stdin.on("end", () => process.exit(0)).resume();
