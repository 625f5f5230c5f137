import { expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { createServer as createHttpServer } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { WebSocketServer } from "ws";
import { realClock } from "../clock.ts";
import { realPki } from "../pki/pki.ts";
import { realRandom } from "../random.ts";

const deno = join(import.meta.dirname, `../../../../node_modules/@deno/linux-${process.arch}-glibc/deno`);

async function listenOnFreePort(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return (server.address() as AddressInfo).port;
}

/** Creates an HTTP proxy that resolves boat.invalid to this host. The name does not resolve without the proxy. */
function createProxyServer(): Server {
  return createServer((client) => {
    client.once("data", (head) => {
      const [, method, port] = /^(\w+) \S*boat\.invalid:(\d+)/.exec(head.toString()) ?? [];
      if (port === undefined) return void client.destroy();
      const server = connect(Number(port), "127.0.0.1");
      if (method === "CONNECT") client.write("HTTP/1.1 200 Connected\r\n\r\n");
      else server.write(head);
      for (const socket of [client, server]) socket.on("error", () => socket.destroy());
      client.pipe(server).pipe(client);
    });
  });
}

test.each([
  ["Bun", process.execPath, []],
  ["Deno", deno, ["run", "--allow-all"]],
])(
  "on %s, the CLI's HTTP and WebSocket clients honour the proxy environment variables",
  async (_, runtime, flags) => {
    const pki = realPki(realClock, realRandom);
    const ca = await pki.createCa("ca", 1);
    const serverCertificate = await pki.issue(ca, {
      commonName: "boat",
      dnsNames: ["boat.invalid"],
      usages: ["server"],
      validDays: 1,
    });
    const httpServer = createHttpServer((_, response) => response.end("page"));
    const httpsServer = createHttpsServer(
      { cert: serverCertificate.certificatePem, key: serverCertificate.privateKeyPem },
      (_, response) => response.end("page"),
    );
    for (const server of [httpServer, httpsServer])
      new WebSocketServer({ server }).on("connection", (socket) => {
        socket.send(Buffer.from("message"));
        socket.close();
      });
    const proxyServer = createProxyServer();
    try {
      const address = `http://127.0.0.1:${await listenOnFreePort(proxyServer)}`;
      const env = {
        HTTP_PROXY: address,
        HTTPS_PROXY: address,
        DENO_NO_UPDATE_CHECK: "1",
        CA_PEM: ca.certificatePem,
      };
      const urls = [
        `http://boat.invalid:${await listenOnFreePort(httpServer)}/`,
        `https://boat.invalid:${await listenOnFreePort(httpsServer)}/`,
      ];
      const scenario = join(import.meta.dirname, "testdata/proxy_scenario.ts");
      const { stdout } = await promisify(execFile)(runtime, [...flags, scenario, ...urls], { env });
      // For each URL, the script makes four HTTP requests ("page") and opens a WebSocket ("message"). It then makes one
      // request that bypasses the proxy ("page"), and one with the wrong TLS server name ("refused").
      expect(stdout.trim()).toBe("page,page,page,page,message,page,page,page,page,message,page,refused");
    } finally {
      for (const server of [httpServer, httpsServer, proxyServer]) server.close();
    }
  },
  60_000,
);
