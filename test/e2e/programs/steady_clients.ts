/**
 * HTTPS clients that never retry: `steady_clients.ts CERTIFICATE HOST ADDRESS...`. Each address gets three clients:
 * HTTP/1.1 with keep-alive, HTTP/1.1 with a new connection per request, and HTTP/2. They send POST requests, which a
 * proxy must not retry. Each request prints one line: the address, the client, and the status and body or the error.
 * The process exits when its standard input closes.
 */
import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { setTimeout as pause } from "node:timers/promises";
import { connect, type TLSSocket } from "node:tls";

const [certificate = "", host = "", ...addresses] = process.argv.slice(2);
const trust = { ca: readFileSync(certificate), servername: host };
const pauseMs = 50;

type Ask = () => Promise<string>;

function byHttp1(address: string, keeps: boolean): Ask {
  let kept: TLSSocket | undefined;
  return () =>
    new Promise((resolve) => {
      const socket = kept ?? connect({ ...trust, host: address, port: 443 });
      kept = undefined;
      const finish = (outcome: string) => {
        socket.off("data", take).off("close", closed).removeAllListeners("error");
        socket.on("error", () => {});
        resolve(outcome);
      };
      const closed = () => finish("closed without an answer");
      let text = "";
      const take = (chunk: Buffer) => {
        text += chunk;
        const [head = "", body] = text.split("\r\n\r\n");
        if (body === undefined || body.length < Number(/^content-length: (\d+)/im.exec(head)?.[1])) return;
        finish(`${head.split(" ")[1]} ${body}`);
        if (keeps && !/^connection: close/im.test(head)) kept = socket;
        else socket.end();
      };
      if (socket.destroyed) return closed();
      socket.on("data", take).on("close", closed);
      socket.on("error", (error: Error) => finish(error.message));
      socket.write(`POST / HTTP/1.1\r\nhost: ${host}\r\ncontent-length: 4\r\n\r\nahoy`);
    });
}

function byHttp2(address: string): Ask {
  let kept: ClientHttp2Session | undefined;
  const open = () => {
    const session = connectHttp2(`https://${address}`, trust);
    const leave = () => {
      if (kept === session) kept = undefined;
    };
    return session.on("goaway", leave).on("error", leave);
  };
  return () =>
    new Promise((resolve) => {
      kept ??= open();
      const stream = kept.request({ ":method": "POST", ":path": "/", ":authority": host });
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

async function keepAsking(name: string, ask: Ask): Promise<never> {
  for (;;) {
    console.log(`${name} ${(await ask().catch(String)).replaceAll(/\s+/g, " ").trim()}`);
    await pause(pauseMs);
  }
}

for (const address of addresses) {
  keepAsking(`${address} kept`, byHttp1(address, true));
  keepAsking(`${address} new`, byHttp1(address, false));
  keepAsking(`${address} h2`, byHttp2(address));
}
process.stdin.on("end", () => process.exit(0)).resume();
