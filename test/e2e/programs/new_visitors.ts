/**
 * `new_visitors.ts CERTIFICATE HOST ADDRESS` starts ten HTTPS visits a second, each on a new connection and without
 * waiting for the others. It prints a `Visit` for each, and finishes its visits when its standard input closes.
 */
import { readFileSync } from "node:fs";
import { connect } from "node:tls";

export interface Visit {
  readonly startMs: number;
  readonly endMs: number;
  readonly problem?: string;
}

const [certificate = "", servername = "", host = ""] = process.argv.slice(2);
const ca = readFileSync(certificate);
const timeoutMs = 10_000;

function visit(): void {
  const startMs = Date.now();
  const socket = connect({ ca, servername, host, port: 443 });
  const timer = setTimeout(() => socket.destroy(new Error("timed out")), timeoutMs);
  let response = "";
  let error: string | undefined;
  socket.on("data", (chunk) => {
    response += chunk;
  });
  socket.on("error", ({ message }: Error) => {
    error = message;
  });
  socket.on("close", () => {
    clearTimeout(timer);
    const isServed = response.startsWith("HTTP/1.1 200") && response.includes("open\n");
    const problem = isServed ? undefined : (error ?? (response.split("\r")[0] || "closed without an answer"));
    console.log(JSON.stringify({ startMs, endMs: Date.now(), problem }));
  });
  socket.write(`GET / HTTP/1.1\r\nhost: ${servername}\r\nconnection: close\r\n\r\n`);
}

const ticker = setInterval(visit, 100);
process.stdin.on("end", () => clearInterval(ticker)).resume();
