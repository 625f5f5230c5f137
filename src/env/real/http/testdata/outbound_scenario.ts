/** Run by undici_transport.test.ts on each runtime: calls the given servers at the same time and prints the results. */
import type { ClientInit } from "../../../http.ts";
import { describeError } from "../../../log.ts";
import { realHttpClient } from "../client.ts";

const [httpUrl = "", unresponsiveAddress = ""] = process.argv.slice(2);
const shortLimits = { connectMs: 300, headersMs: 300, bodyIdleMs: 300, attempts: 1 };
const call = (url: string, init: ClientInit = {}) =>
  realHttpClient
    .fetch(url, { isExternal: true, ...init })
    .then((response) => response.text())
    .catch((error: unknown) => describeError(error).replace(/127\.0\.0\.1:\d+/, "HOST"));

/** These calls hang until the end of the script, to show that they do not delay the other calls. */
const stuckCallsAbort = new AbortController();
const stuckCalls = Array.from({ length: 20 }, () => call(`${httpUrl}/no-headers`, { signal: stuckCallsAbort.signal }));
const calls = {
  handshake: call(`https://${unresponsiveAddress}/`, { limits: shortLimits }),
  headers: call(`http://${unresponsiveAddress}/`, { limits: shortLimits }),
  body: call(`${httpUrl}/no-body`, { limits: { bodyIdleMs: 300, attempts: 1 } }),
  streamedBody: call(`${httpUrl}/no-body`, { limits: { bodyIdleMs: 300, stream: true } }),
  trickle: call(`${httpUrl}/trickle`, { limits: { totalMs: 500 } }),
  tooLong: call(`${httpUrl}/trickle`, { limits: { maxBytes: 2 } }),
  busy: call(`${httpUrl}/busy-once`, { method: "PUT", body: new Uint8Array(1 << 20) }),
  closed: realHttpClient
    .fetch(`${httpUrl}/close`, { isExternal: true, method: "POST", body: "x", limits: { retry: "unprocessed" } })
    .then(
      () => "succeeded",
      () => "failed",
    ),
  credentials: call(`${httpUrl.replace("//", "//me:p%40ss@")}/authorization`),
};
const results: Record<string, string> = {};
for (const [name, result] of Object.entries(calls)) results[name] = await result;
stuckCallsAbort.abort(new Error("cancelled"));
results.stuck = [...new Set(await Promise.all(stuckCalls))].join();
console.log(JSON.stringify(results));
process.exit(0);
