import { expect, test } from "bun:test";
import { once } from "node:events";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import type { Log } from "../../log.ts";
import { realClock } from "../clock.ts";
import { realPki } from "../pki/pki.ts";
import { realRandom } from "../random.ts";
import { realHttpServer } from "./server.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
const header = "PROXY TCP4 203.0.113.7 0.0.0.0 0 6443\r\n";

test("only the private socket takes a client's address from a PROXY header", async () => {
  const pki = realPki(realClock, realRandom);
  const ca = await pki.createCa("ca", 1);
  const issue = (commonName: string, usage: "server" | "client", issuer = ca) =>
    pki.issue(issuer, { commonName, usages: [usage], validDays: 1 });
  const directory = mkdtempSync(join(tmpdir(), "wherry-socket-"));
  const path = join(directory, "proxy", "api.sock");
  const tls = { ...(await issue("first", "server")), clientCaPem: ca.certificatePem };
  const listener = await realHttpServer(silentLog).listen(
    { address: "127.0.0.1", port: 0, tls, proxySocketPath: path },
    {
      fetch: async (_request, { address, certificate }) => new Response(`[${address} ${certificate?.commonName}]`),
      upgrade: async () => new Response(null, { status: 403 }),
    },
  );
  // As in the proxy, the header and the ClientHello arrive together.
  const proxy = createServer((visitor) => {
    visitor.on("error", () => {});
    visitor.once("data", (hello: Buffer) => {
      const api = connect(path).on("error", () => {});
      api.write(Buffer.concat([Buffer.from(header), hello]));
      visitor.pipe(api).pipe(visitor);
    });
  });
  const isClosedAfter = async (socket: Socket, bytes: string) => {
    socket.on("error", () => {}).resume();
    await new Promise((resolve) => socket.on("close", resolve).write(bytes));
  };
  try {
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const { port } = proxy.address() as { port: number };
    const get = async (options: ConnectionOptions = {}) => {
      const socket = connectTls({ host: "127.0.0.1", port, rejectUnauthorized: false, ...options });
      await once(socket, "secureConnect");
      const { subject } = socket.getPeerCertificate();
      socket.write("GET / HTTP/1.1\r\nHost: api\r\nConnection: close\r\n\r\n");
      return `${subject.CN} ${/\[.*\]/.exec(await text(socket))}`;
    };
    const asClient = async (issuer = ca) => {
      const { certificatePem, privateKeyPem } = await issue("ann", "client", issuer);
      return { cert: certificatePem, key: privateKeyPem };
    };
    expect(statSync(join(directory, "proxy")).mode & 0o777).toBe(0o700);
    expect(await get()).toBe("first [203.0.113.7 undefined]");
    expect(await get(await asClient())).toBe("first [203.0.113.7 ann]");
    expect(await get(await asClient(await pki.createCa("other", 1)))).toBe("first [203.0.113.7 undefined]");
    listener.replaceCertificate(await issue("renewed", "server"));
    expect(await get()).toBe("renewed [203.0.113.7 undefined]");

    const session = connectHttp2(`https://127.0.0.1:${port}`, { rejectUnauthorized: false });
    expect(await text(session.request({ ":path": "/" }))).toBe("[203.0.113.7 undefined]");
    session.destroy();

    await isClosedAfter(connect(listener.port, "127.0.0.1"), header);
    await isClosedAfter(connect(path), "PROXY UNKNOWN\r\n");
  } finally {
    proxy.close();
    await listener.close(0);
    rmSync(directory, { recursive: true, force: true });
  }
});
