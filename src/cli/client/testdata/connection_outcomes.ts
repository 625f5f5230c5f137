/**
 * Connects to several misconfigured test servers with each of the CLI's transports (request, watch, WebSocket and
 * relay), and prints the resulting error messages as JSON. Runs on Bun and Deno.
 */
import { once } from "node:events";
import { createServer as createHttpsServer } from "node:https";
import { createServer, type Server, type Socket } from "node:net";
import { watchEvents } from "../../../client/rest/watch.ts";
import type { ClientTls } from "../../../env/http.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realHttpClient } from "../../../env/real/http/client.ts";
import { cliHttpRelay } from "../../../env/real/http/relay.ts";
import { cliWebSocketClient } from "../../../env/real/http/websocket_client.ts";
import { realPki } from "../../../env/real/pki/pki.ts";
import { realRandom } from "../../../env/real/random.ts";
import { formatError } from "../../errors.ts";
import { httpConnection } from "../http_connection.ts";

const pki = realPki(realClock, realRandom);
const ca = await pki.createCa("ca", 30);
const otherCa = await pki.createCa("other", 30);

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = server.address();
  return `https://127.0.0.1:${typeof address === "object" ? address?.port : ""}`;
}

async function httpsServer(body: string, certificateAgeDays = 0): Promise<string> {
  const issuer = realPki({ ...realClock, now: () => realClock.now() - certificateAgeDays * 86_400_000 }, realRandom);
  const pair = await issuer.issue(ca, { commonName: "api", dnsNames: ["api.test"], usages: ["server"], validDays: 1 });
  const options = { cert: pair.certificatePem, key: pair.privateKeyPem };
  return listen(createHttpsServer(options, (_, response) => response.writeHead(404).end(body)));
}

const tcpServer = (respond: (socket: Socket) => void) =>
  listen(createServer((socket) => socket.on("error", () => undefined).once("data", () => respond(socket))));

async function tryAllTransports(server: string, tls: ClientTls): Promise<Record<string, string>> {
  const api = httpConnection({
    access: { server, tls, token: undefined, namespace: undefined },
    httpClient: realHttpClient,
    webSocketClient: cliWebSocketClient,
    httpRelay: cliHttpRelay,
    userAgent: "wherry",
    clock: realClock,
    requestTimeoutMs: 20_000,
    warn: () => undefined,
  });
  const request = { method: "GET", path: "/api" } as const;
  const { signal } = new AbortController();
  return {
    request: await api.json(request).then(String, formatError),
    watch: await watchEvents(api, request).next().then(String, formatError),
    webSocket: await api.webSocket("/api", [], []).then(String, formatError),
    relay: await api
      .relay({ ...request, headers: new Headers(), body: null, signal })
      .then(() => "reached", formatError),
  };
}

const tls = { caPem: ca.certificatePem, serverName: "api.test" };
const tlsWithoutServerName = { caPem: ca.certificatePem };
/** The message "reached" shows that a request got through to the server. */
const validUrl = await httpsServer('{"kind":"Status","message":"reached"}');
const closedServer = createServer();
const closedUrl = await listen(closedServer);
const plainHttpUrl = await tcpServer((socket) => socket.end("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n"));
const resettingUrl = await tcpServer((socket) => socket.destroy());
const expiredCertUrl = await httpsServer("", 5);
const webPageUrl = await httpsServer("<!DOCTYPE html><title>Shop</title>");
await once(closedServer.close(), "close");
console.log(
  JSON.stringify({
    serverName: await tryAllTransports(validUrl, tls),
    noServerName: await tryAllTransports(validUrl, tlsWithoutServerName),
    wrongServerName: await tryAllTransports(validUrl, { ...tls, serverName: "other.test" }),
    unknownCa: await tryAllTransports(validUrl, { ...tls, caPem: otherCa.certificatePem }),
    expired: await tryAllTransports(expiredCertUrl, tls),
    refused: await tryAllTransports(closedUrl, tlsWithoutServerName),
    reset: await tryAllTransports(resettingUrl, tlsWithoutServerName),
    notTls: await tryAllTransports(plainHttpUrl, tlsWithoutServerName),
    webPage: await tryAllTransports(webPageUrl, tls),
  }),
);
process.exit(0);
