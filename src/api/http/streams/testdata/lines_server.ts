/**
 * A test server that pull_stream.test.ts runs on Bun and on Deno. It prints its port and CA, and serves numbered lines
 * of 1 KiB.
 * - `/lines/NAME?count=N` sends N lines and then waits forever. Add `after=end` to finish, or `after=fail` to throw.
 * - The `piped` parameter adds a TransformStream, which forces the HTTP server to read the body as an ordinary
 *   ReadableStream, without its fast path for `pullStream`.
 * - `/state/NAME` reports the state of the response with that name, and `/abort/NAME` aborts the response.
 */

import { abortResponse, type HttpHandler, whenWritten } from "../../../../env/http.ts";
import { realClock } from "../../../../env/real/clock.ts";
import { realHttpServer } from "../../../../env/real/http/server.ts";
import { createLog } from "../../../../env/real/log.ts";
import { realPki } from "../../../../env/real/pki/pki.ts";
import { realRandom } from "../../../../env/real/random.ts";
import { pullStream } from "../pull_stream.ts";

const streams = new Map<string, { state: object; response: Response }>();

function linesResponse(name: string, query: URLSearchParams): Response {
  const state = { produced: 0, released: 0, isWritten: false };
  const next = async (): Promise<IteratorResult<number>> => {
    if (state.produced < Number(query.get("count"))) return { value: state.produced++ };
    if (query.get("after") === "fail") throw new Error("the source failed");
    return query.get("after") === "end" ? { done: true, value: undefined } : new Promise(() => {});
  };
  const encode = (number: number) => Buffer.from(`${String(number).padEnd(1023)}\n`);
  const body = pullStream({ source: { next }, encode, release: () => state.released++ });
  const response = new Response(query.has("piped") ? body.pipeThrough(new TransformStream()) : body);
  whenWritten(response, () => {
    state.isWritten = true;
  });
  streams.set(name, { state, response });
  return response;
}

const handler: HttpHandler = {
  async fetch(request) {
    const { pathname, searchParams } = new URL(request.url);
    const [, action, name = ""] = pathname.split("/");
    if (action === "lines") return linesResponse(name, searchParams);
    const stream = streams.get(name);
    if (action === "abort" && stream) abortResponse(stream.response);
    return Response.json(stream?.state ?? {});
  },
  upgrade: async () => new Response(null, { status: 403 }),
};
const pki = realPki(realClock, realRandom);
const ca = await pki.createCa("ca", 1);
const serverCertificate = await pki.issue(ca, {
  commonName: "s",
  ipAddresses: ["127.0.0.1"],
  usages: ["server"],
  validDays: 1,
});
const log = createLog({ level: "error", format: "text", clock: realClock, write: console.error });
const tls = { ...serverCertificate, clientCaPem: ca.certificatePem };
const { port } = await realHttpServer(log).listen({ address: "127.0.0.1", port: 0, tls }, handler);
console.log(JSON.stringify({ port, ca: ca.certificatePem }));
