import { afterAll, beforeAll, expect, test } from "bun:test";
import { createServer, type Http2Server, type ServerHttp2Stream } from "node:http2";
import { callGrpc } from "./grpc_call.ts";

let server: Http2Server;
let port = 0;

beforeAll(async () => {
  server = createServer();
  server.on("stream", (stream: ServerHttp2Stream, headers) => {
    const path = headers[":path"];
    const chunks: Buffer[] = [];
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("end", () => {
      if (path === "/hangs") return;
      const responseHeaders = { ":status": 200, "content-type": "application/grpc" };
      if (path === "/fails")
        stream.respond({ ...responseHeaders, "grpc-status": "12", "grpc-message": "no%20such" }, { endStream: true });
      else if (path === "/unescaped-percent")
        stream.respond({ ...responseHeaders, "grpc-status": "13", "grpc-message": "50% of it" }, { endStream: true });
      else if (path === "/not-grpc") stream.respond({ ":status": 404 }, { endStream: true });
      else if (path === "/endless") {
        stream.on("error", () => undefined);
        stream.respond(responseHeaders);
        const writeMore = () => void (stream.destroyed || stream.write(Buffer.alloc(16_384), writeMore));
        writeMore();
      } else {
        stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
        stream.respond(responseHeaders, { waitForTrailers: true });
        stream.end(Buffer.concat(chunks));
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  port = typeof address === "object" && address !== null ? address.port : 0;
});
afterAll(() => void server.close());

const call = (method: string, signal = new AbortController().signal, targetPort = port) =>
  callGrpc("127.0.0.1", targetPort, method, new Uint8Array([8, 1]), signal);

test("a call returns the response message, or the server's error status", async () => {
  expect(await call("/echo")).toEqual({ code: 0, message: "", body: new Uint8Array([8, 1]) });
  expect(await call("/fails")).toMatchObject({ code: 12, message: "no such" });
  expect(await call("/unescaped-percent")).toMatchObject({ code: 13, message: "50% of it" });
  expect(await call("/not-grpc")).toMatchObject({ code: 2, message: "unexpected HTTP status 404" });
});

test("an endless response is aborted", async () => {
  expect(await call("/endless")).toMatchObject({ code: 8, message: "the response is longer than 65536 bytes" });
});

test("a call fails if its signal is aborted or the port is closed", async () => {
  const controller = new AbortController();
  const hanging = call("/hangs", controller.signal);
  controller.abort();
  await expect(hanging).rejects.toThrow("i/o timeout");
  await expect(call("/echo", new AbortController().signal, 1)).rejects.toThrow(
    "dial tcp 127.0.0.1:1: connect: connection refused",
  );
});
