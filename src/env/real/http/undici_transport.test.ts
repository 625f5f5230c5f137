import { expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer, type Server } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { send } from "./undici_transport.ts";

const deno = join(import.meta.dirname, `../../../../node_modules/@deno/linux-${process.arch}-glibc/deno`);

async function listen(server: Server): Promise<string> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test.concurrent.each([
  ["Bun", process.execPath, []],
  ["Deno", deno, ["run", "--allow-all"]],
])(
  "on %s, each phase of an outbound call has a timeout, and stuck calls do not delay other calls",
  async (_, runtime, flags) => {
    const requestCounts = new Map<string, number>();
    const httpServer = createHttpServer(async (request, response) => {
      const { url = "", headers } = request;
      requestCounts.set(url, (requestCounts.get(url) ?? 0) + 1);
      let bytes = 0;
      for await (const chunk of request) bytes += chunk.length;
      if (url === "/no-body") response.writeHead(200, { "content-length": 10 }).write("x");
      if (url === "/close") request.socket.destroy();
      if (url === "/authorization") response.end(atob(headers.authorization?.slice(6) ?? ""));
      if (url === "/busy-once")
        response.writeHead(requestCounts.get(url) === 1 ? 503 : 200).end(`${bytes} of ${headers["content-length"]}`);
      if (url === "/trickle") {
        const timer = setInterval(() => response.write("x"), 50);
        response.once("close", () => clearInterval(timer));
      }
    });
    const silentServer = createServer((socket) => socket.on("error", () => undefined).resume());
    try {
      const script = join(import.meta.dirname, "testdata/outbound_scenario.ts");
      const targets = [`http://${await listen(httpServer)}`, await listen(silentServer)];
      const env = { DENO_NO_UPDATE_CHECK: "1" };
      const { stdout } = await promisify(execFile)(runtime, [...flags, script, ...targets], { env });
      expect(JSON.parse(stdout)).toEqual({
        handshake: "HOST: timed out after 0.3 s while connecting",
        headers: "HOST: timed out after 0.3 s waiting for the response",
        body: "HOST: timed out after 0.3 s waiting for the response body",
        streamedBody: "HOST: timed out after 0.3 s waiting for the response body",
        trickle: "HOST: timed out after 0.5 s",
        tooLong: "the response of HOST is longer than 2 bytes",
        busy: "1048576 of 1048576",
        closed: "failed",
        credentials: "me:p@ss",
        stuck: "cancelled",
      });
      expect(requestCounts.get("/close")).toBe(1);
    } finally {
      httpServer.closeAllConnections();
      for (const server of [httpServer, silentServer]) server.close();
    }
  },
  60_000,
);

test("a request is sent only if none of the host's addresses is forbidden", async () => {
  const hosts: (string | undefined)[] = [];
  const server = createHttpServer((request, response) => {
    hosts.push(request.headers.host);
    response.writeHead(204, { connection: "close" }).end();
  });
  const host = (await listen(server)).replace("127.0.0.1", "localhost");
  const limits = { connectMs: 30_000, headersMs: 30_000, bodyIdleMs: 30_000 };
  const sendWith = (isForbiddenAddress: (address: string) => boolean) =>
    send(`http://${host}/`, { isForbiddenAddress }, limits, undefined);
  try {
    await expect(sendWith((address) => address === "127.0.0.1")).rejects.toMatchObject({ code: "EFORBIDDEN" });
    expect((await sendWith(() => false)).status).toBe(204);
    expect(hosts).toEqual([host]);
  } finally {
    server.close();
  }
});
