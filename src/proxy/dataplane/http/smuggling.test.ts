/** Request smuggling tests. They check that a strictly parsing backend receives exactly the authorised requests. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { posix } from "node:path";
import * as fc from "fast-check";
import { HttpFixture } from "./ingress_proxy.test_support.ts";
import { dataFrame, headersFrame, http2ClientPreface, pseudoHeaders, SteppedClock } from "./peers.test_support.ts";
import { headerValuesOf, readStrictly, type StrictMessage } from "./strict_http.test_support.ts";
import { MemoryNetwork, type MemoryWire } from "./transport/memory_wires.test_support.ts";

const network = new MemoryNetwork();
const fixture = new HttpFixture(network, new SteppedClock());
const credentials = `Basic ${Buffer.from("ann:secret").toString("base64")}`;
const fuzzOptions = { seed: 1, numRuns: 400 };

beforeAll(async () => {
  const to = [{ address: "192.0.2.1", port: 80 }];
  const filters = [
    { type: "basicAuth", realm: "admin", users: ["ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="] },
    { type: "requestHeaders", change: { set: [{ name: "x-checked", value: "yes" }] } },
  ] as const;
  await fixture.apply({ a: [{ path: { type: "prefix", value: "/admin" }, to, filters }, { to }] });
  // Send one request so that the proxy caches the result of the password check. Later checks then finish immediately.
  const client = network.dial();
  client.feed(`GET /admin HTTP/1.1\r\nHost: a\r\nAuthorization: ${credentials}\r\n\r\n`);
  while (network.backends.length === 0 && client.output === "") await Promise.all([network.settle(), Bun.sleep(1)]);
  await network.closeAll();
});
afterAll(() => fixture.close());

/** Sends bytes to the proxy. The backend responds to its nth complete request with `respond(n)`. */
async function sendThroughProxy(
  input: string,
  chunkSizes: readonly number[],
  respond = (_: number) => "HTTP/1.1 204 OK\r\n\r\n",
) {
  const client = network.dial();
  client.feed(input, chunkSizes);
  const progressByBackend = new Map<MemoryWire, { bytes: number; count: number }>();
  let responses = 0;
  try {
    await network.settle((backend) => {
      const before = progressByBackend.get(backend) ?? { bytes: 0, count: 0 };
      if (backend.output.length === before.bytes) return;
      const count = readStrictly(backend.output, "request").filter(({ isComplete }) => isComplete).length;
      progressByBackend.set(backend, { bytes: backend.output.length, count });
      // The proxy must wait for the response before it sends the next request on this connection.
      expect(count - before.count).toBeLessThanOrEqual(1);
      if (count > before.count) backend.feed(respond(responses++));
    });
    return { client, forwarded: network.backends.flatMap(({ output }) => readStrictly(output, "request")) };
  } finally {
    await network.closeAll();
    expect(fixture.connectionBudget.open).toBe(0);
  }
}

const smuggledRequest = "GET /admin/smuggled HTTP/1.1\r\nHost: a\r\nX-Real-IP: 6.6.6.6\r\n\r\n";
const fragments = [
  ...["\r\n", "\n", "\r", "\r\n\r\n", "\0", " ", "\t", "\v", ":", ";", ",", "#", "?", "\x7f", "\x85", "\xa0", "\xff"],
  ...["0", "5", "-1", "+1", "0x1", "1e1", "ffffffffffffffff", "chunked", "identity", "0\r\n\r\n", "HTTP/1.0", "*"],
  ...["content-length", "transfer-encoding", "connection", "host", "upgrade", "te", "expect", "x-real-ip", "x_real_ip"],
  ...["Content-Length: 0\r\n", "Transfer-Encoding: chunked\r\n", "Connection: x-real-ip, content-length\r\n"],
  ...[
    "/admin",
    "/../admin/",
    "//admin/",
    "/%61dmin/",
    "/%2e%2e/admin/",
    "%2f",
    "%0d%0a",
    "http://a/admin",
    smuggledRequest,
  ],
];
const hostileText = fc
  .array(fc.constantFrom(...fragments), { minLength: 1, maxLength: 3 })
  .map((parts) => parts.join(""));
const chunkSizes = fc.array(fc.integer({ min: 1, max: 200 }), { maxLength: 4 });
const requests = fc.array(
  fc.record({
    method: fc.constantFrom("GET", "POST", "PUT", "DELETE"),
    isAdmin: fc.boolean(),
    hasCredentials: fc.boolean(),
    chunks: fc.array(fc.oneof(hostileText, fc.string({ minLength: 1 })), { maxLength: 3 }),
    isChunked: fc.boolean(),
    hasTrailers: fc.boolean(),
  }),
  { minLength: 1, maxLength: 4 },
);
type Request = typeof requests extends fc.Arbitrary<(infer One)[]> ? One : never;

const pathOf = ({ isAdmin }: Request, index: number) => `${isAdmin ? "/admin" : ""}/${index}`;
const isAuthorised = ({ isAdmin, hasCredentials }: Request) => !isAdmin || hasCredentials;
const encodeChunks = (chunks: readonly string[]) =>
  `${chunks.map((chunk) => `${chunk.length.toString(16)};x=y\r\n${chunk}\r\n`).join("")}0\r\n`;

function fieldsOf({ hasCredentials, isChunked, chunks }: Request): string[] {
  const length = isChunked ? [] : ["content-length", String(chunks.join("").length)];
  return ["x-note", "1", ...(hasCredentials ? ["authorization", credentials] : []), ...length];
}

function asHttp1(request: Request, index: number): string {
  const { method, isChunked, chunks, hasTrailers } = request;
  const lines = fieldsOf(request).map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  const head = `${method} ${pathOf(request, index)} HTTP/1.1\r\nHost: a\r\n${lines.join("")}`;
  if (!isChunked) return `${head}\r\n${chunks.join("")}`;
  return `${head}Transfer-Encoding: chunked\r\n\r\n${encodeChunks(chunks)}${hasTrailers ? "X-Sum: 1\r\n" : ""}\r\n`;
}

/** Encodes the requests as HTTP/2 frames. `change` is applied to every header name, header value and body chunk. */
function asHttp2(requestList: readonly Request[], change: (text: string) => string = (text) => text): string {
  const frames = requestList.flatMap((request, index) => {
    const stream = index * 2 + 1;
    const head = [...pseudoHeaders(request.method, pathOf(request, index)), ...fieldsOf(request)];
    return [
      headersFrame(stream, head.map(change), false),
      ...request.chunks.map((chunk) => dataFrame(stream, change(chunk), false)),
      request.hasTrailers ? headersFrame(stream, ["x-sum", "1"].map(change), true) : dataFrame(stream, "", true),
    ];
  });
  return Buffer.concat([http2ClientPreface, ...frames]).toString("latin1");
}

/** Random text edits. Each deletes `cut` characters at a position derived from `at`, and inserts `text` there. */
const edits = fc.array(
  fc.record({ at: fc.nat(2000), cut: fc.constantFrom(0, 0, 1, 2, 20), text: fc.oneof(hostileText, fc.constant("")) }),
  {
    minLength: 1,
    maxLength: 3,
  },
);
type Edit = { readonly at: number; readonly cut: number; readonly text: string };

function applyEdits(original: string, editList: readonly Edit[]): string {
  return editList.reduce((text, edit) => {
    // Half of the edits are next to a separator, where parsers differ most.
    const offsets = [...text.matchAll(/[ :\r\n]/g)].map(({ index }) => index + (edit.at % 4) / 2);
    const at =
      (edit.at % 2 === 0 ? offsets[(edit.at >> 2) % offsets.length] : undefined) ?? edit.at % (text.length + 1);
    return text.slice(0, at) + edit.text + text.slice(at + edit.cut);
  }, original);
}

const summary = ({ startLine, body }: Pick<StrictMessage, "startLine" | "body">) => `${startLine} ${body}`;
const expectedSummaries = (requestList: readonly Request[]) =>
  requestList.flatMap((request, index) =>
    isAuthorised(request) ? [`${request.method} ${pathOf(request, index)} HTTP/1.1 ${request.chunks.join("")}`] : [],
  );

/**
 * Asserts that no request was smuggled to the backend. Every request must have the proxy's own X-Real-IP header. A
 * request for /admin must also have X-Checked, which the proxy adds after the password check.
 */
function expectAuthorised(forwarded: readonly StrictMessage[]): void {
  for (const request of forwarded) {
    expect([headerValuesOf(request, "x-real-ip"), headerValuesOf(request, "x_real_ip")]).toEqual([["192.0.2.7"], []]);
    const resolved = posix.normalize(unescape(request.startLine.split(/[ ?]/)[1] ?? "")).split("/");
    if (resolved[1] === "admin") expect(headerValuesOf(request, "x-checked")).toEqual(["yes"]);
  }
}

test("forwards exactly the authorised HTTP/1.1 requests, however the bytes are split", async () => {
  const property = fc.asyncProperty(requests, chunkSizes, async (requestList, chunkSizes) => {
    // If the proxy denies a request that has a body, it closes the connection. So send nothing after such a request.
    const closingIndex = requestList.findIndex(
      (request) => !isAuthorised(request) && (request.isChunked || request.chunks.length > 0),
    );
    const sent = closingIndex < 0 ? requestList : requestList.slice(0, closingIndex + 1);
    const { client, forwarded } = await sendThroughProxy(sent.map(asHttp1).join(""), chunkSizes);
    expect(forwarded.map(summary)).toEqual(expectedSummaries(sent));
    const statuses = readStrictly(client.output, "response").map(({ startLine }) => startLine.split(" ")[1]);
    expect(statuses).toEqual(sent.map((request) => (isAuthorised(request) ? "204" : "401")));
  });
  await fc.assert(property, fuzzOptions);
});

test("forwards exactly the authorised HTTP/2 requests, however the bytes are split", async () => {
  const property = fc.asyncProperty(requests, chunkSizes, async (requestList, chunkSizes) => {
    const { forwarded } = await sendThroughProxy(asHttp2(requestList), chunkSizes);
    expect(forwarded.map(summary).sort()).toEqual(expectedSummaries(requestList).sort());
  });
  await fc.assert(property, fuzzOptions);
});

test("forwards only authorised requests from corrupted HTTP/1.1 input", async () => {
  const property = fc.asyncProperty(requests, edits, chunkSizes, async (requestList, edits, chunkSizes) => {
    const input = applyEdits(requestList.map(asHttp1).join(""), edits);
    const whole = await sendThroughProxy(input, []);
    const split = await sendThroughProxy(input, chunkSizes);
    expectAuthorised([...whole.forwarded, ...split.forwarded]);
    const completeRequests = ({ forwarded }: typeof whole) =>
      forwarded.filter(({ isComplete }) => isComplete).map(summary);
    // If the proxy responds before a request is complete, it closes the connection. Whether that happens can depend on
    // how the bytes are split, so one run may stop earlier. Its requests must then be a prefix of the other run's
    // requests.
    if (!split.client.isClosed && !whole.client.isClosed)
      expect(completeRequests(split)).toEqual(completeRequests(whole));
    else {
      const [shorter = [], longer = []] = [completeRequests(split), completeRequests(whole)].sort(
        (a, b) => a.length - b.length,
      );
      expect(longer.slice(0, shorter.length)).toEqual(shorter);
    }
  });
  await fc.assert(property, fuzzOptions);
});

test("forwards only authorised requests when HTTP/2 fields are corrupted", async () => {
  // Each change corrupts the field with index `at`. `where` selects how `text` is used: 0 replaces, 1 appends and 2
  // prepends.
  const changes = fc.array(fc.record({ at: fc.nat(40), text: hostileText, where: fc.nat(2) }), {
    minLength: 1,
    maxLength: 3,
  });
  const property = fc.asyncProperty(requests, changes, chunkSizes, async (requestList, changes, chunkSizes) => {
    let fieldIndex = 0;
    const change = (original: string) => {
      const { text, where = 0 } = changes.find(({ at }) => at === fieldIndex) ?? {};
      fieldIndex++;
      return text === undefined ? original : ([text, original + text, text + original][where] ?? "");
    };
    const { forwarded } = await sendThroughProxy(asHttp2(requestList, change), chunkSizes);
    expectAuthorised(forwarded);
    expect(forwarded.length).toBeLessThanOrEqual(requestList.length);
  });
  await fc.assert(property, fuzzOptions);
});

test("a corrupted backend response does not affect the next response", async () => {
  const response = (n: number, isChunked: boolean) =>
    isChunked
      ? `HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n${encodeChunks([`body ${n}`])}X-Sum: 1\r\n\r\n`
      : `HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nbody ${n}`;
  const property = fc.asyncProperty(fc.boolean(), edits, fc.boolean(), async (isChunked, edits, hasExtraResponse) => {
    const first = applyEdits(response(0, isChunked), edits) + (hasExtraResponse ? response(9, false) : "");
    const input = "POST / HTTP/1.1\r\nHost: a\r\n\r\n".repeat(2);
    const { client } = await sendThroughProxy(input, [], (n) => (n === 0 ? first : response(n, false)));
    const [, second, ...more] = readStrictly(client.output, "response").filter(
      ({ startLine }) => !startLine.startsWith("HTTP/1.1 1"),
    );
    expect([second?.body ?? "body 1", ...more]).toEqual(["body 1"]);
  });
  await fc.assert(property, fuzzOptions);
});
