import { afterEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../env/real/clock.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { openChannel } from "./channel.ts";
import { bytes, errorOfCall, text } from "./grpc.test_support.ts";
import { grpcCodes, type UnaryMethod } from "./grpc.ts";
import { serveGrpc } from "./server.ts";

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

function tempDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), "wherry-unix-"));
  cleanups.push(() => rmSync(path, { recursive: true }));
  return path;
}

const echo: UnaryMethod = { kind: "unary", handle: (request) => request };
const commonOptions = { log: silentLog, clock: realClock };

async function serve(path: string): Promise<void> {
  const methods = new Map([["/t.T/Echo", echo]]);
  const server = await serveGrpc({ listen: { path }, tls: undefined, methods, ...commonOptions });
  cleanups.push(() => server.close(0));
}

function open(path: string) {
  const channel = openChannel({ endpoints: [`unix://${path}`], ...commonOptions });
  cleanups.push(() => channel.close());
  return channel;
}

test("several clients can call over a Unix socket concurrently", async () => {
  const path = join(tempDirectory(), "a.sock");
  await serve(path);
  const responses = await Promise.all(["a", "b", "c"].map((name) => open(path).unary("/t.T/Echo", bytes(name))));
  expect(responses.map(text)).toEqual(["a", "b", "c"]);
});

test("a socket path may exceed the kernel's length limit", async () => {
  const top = tempDirectory();
  const longDirectory = join(top, "d".repeat(100), "e".repeat(100));
  mkdirSync(longDirectory, { recursive: true });
  // The server binds the socket by a short relative path, like a server in a container that mounts the directory. Only
  // the client uses the long path.
  const originalDirectory = process.cwd();
  process.chdir(longDirectory);
  await serve("a.sock").finally(() => process.chdir(originalDirectory));
  expect(text(await open(join(longDirectory, "a.sock")).unary("/t.T/Echo", bytes("far")))).toBe("far");
  expect(await errorOfCall(open(join(longDirectory, "none.sock")).unary("/t.T/Echo", bytes("")))).toMatchObject({
    code: grpcCodes.unavailable,
  });
  expect(await errorOfCall(open(join(top, "f".repeat(120), "a.sock")).unary("/t.T/Echo", bytes("")))).toMatchObject({
    code: grpcCodes.unavailable,
  });
});

test("a socket is unavailable until a server listens on it", async () => {
  const path = join(tempDirectory(), "a.sock");
  const channel = open(path);
  expect(await errorOfCall(channel.unary("/t.T/Echo", bytes("")))).toMatchObject({
    code: grpcCodes.unavailable,
    sent: false,
  });
  await serve(path);
  expect(text(await channel.unary("/t.T/Echo", bytes("a")))).toBe("a");
});
