import { afterEach, expect, test } from "bun:test";
import { createServer, type Server } from "node:http";
import { gzipSync } from "node:zlib";
import type { RelayedRequest } from "../../http.ts";
import { realHttpRelay } from "./relay.ts";

let server: Server | undefined;
afterEach(() => {
  server?.closeAllConnections();
  server?.close();
});

async function serve(httpServer: Server): Promise<string> {
  server = httpServer;
  await new Promise<void>((resolve) => httpServer.listen(0, "127.0.0.1", resolve));
  const address = httpServer.address();
  if (typeof address !== "object" || address === null) throw new Error("the server has no port");
  return `http://127.0.0.1:${address.port}`;
}

const requestTo = (url: string, overrides: Partial<RelayedRequest> = {}): RelayedRequest => ({
  url,
  method: "GET",
  headers: new Headers(),
  body: null,
  signal: new AbortController().signal,
  ...overrides,
});
const textOf = (body: ReadableStream<Uint8Array> | null) => new Response(body).text();

test("redirects, repeated headers, compressed bytes and streamed bodies are forwarded unchanged", async () => {
  const url = await serve(
    createServer((request, response) => {
      if (request.url === "/zipped") {
        response.writeHead(200, { "content-encoding": "gzip" });
        response.end(gzipSync("small"));
        return;
      }
      response.writeHead(302, { location: "/next", "set-cookie": ["a=1", "b=2"] });
      request.on("data", (chunk: Buffer) => response.write(`${request.method} ${request.url} ${chunk}`));
      request.on("end", () => response.end());
    }),
  );
  const relayed = await realHttpRelay.send(
    requestTo(`${url}/a%2Fb?c=d`, { method: "PATCH", body: new Response("hello").body }),
  );
  expect(relayed.status).toBe(302);
  expect(relayed.headers.get("location")).toBe("/next");
  expect(relayed.headers.getSetCookie()).toEqual(["a=1", "b=2"]);
  expect(await textOf(relayed.body)).toBe("PATCH /a%2Fb?c=d hello");

  const zipped = await realHttpRelay.send(requestTo(`${url}/zipped`));
  expect(new Uint8Array(await new Response(zipped.body).arrayBuffer())).toEqual(new Uint8Array(gzipSync("small")));
});

test("an upgrade returns the connection, including the bytes that followed the response", async () => {
  const httpServer = createServer();
  httpServer.on("upgrade", (_request, socket) => {
    socket.write("HTTP/1.1 101 Switching Protocols\r\nUpgrade: echo\r\nConnection: Upgrade\r\n\r\nhi ");
    socket.on("data", (chunk: Buffer) => socket.end(chunk));
  });
  const headers = new Headers({ connection: "Upgrade", upgrade: "echo" });
  const { status, upgradedConnection } = await realHttpRelay.send(requestTo(await serve(httpServer), { headers }));
  expect(status).toBe(101);
  await upgradedConnection?.write(new TextEncoder().encode("there"));
  let text = "";
  for await (const bytes of upgradedConnection?.input ?? []) text += new TextDecoder().decode(bytes);
  expect(text).toBe("hi there");
});

test("a connection failure has Go's error message", async () => {
  const url = await serve(createServer());
  await new Promise((resolve) => server?.close(resolve));
  await expect(realHttpRelay.send(requestTo(url))).rejects.toThrow(
    /^dial tcp 127.0.0.1:\d+: connect: connection refused$/,
  );
});
