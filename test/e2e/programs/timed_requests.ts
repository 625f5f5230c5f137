/**
 * An HTTP client that never retries: `timed_requests.ts LOAD`, where LOAD is an `HttpLoad` in JSON. Each request uses a
 * new connection, and prints a `TimedResponse` as a line of JSON. The process exits when its standard input closes.
 */
import type { HttpLoad, TimedResponse } from "../support/http_load.ts";

const { url, pauseMs, host, sendsPosts }: HttpLoad = JSON.parse(process.argv[2] ?? "");
process.stdin.on("end", () => process.exit(0)).resume();

async function send(init: RequestInit = {}): Promise<TimedResponse> {
  const startedMs = performance.now();
  const headers = host === undefined ? {} : { host };
  const result = await fetch(url, { ...init, headers, keepalive: false, signal: AbortSignal.timeout(40_000) })
    .then(async (response) => ({ status: response.status, text: await response.text() }))
    .catch((error: unknown) => ({ status: 0, text: String(error) }));
  return { ...result, startedMs, ms: performance.now() - startedMs };
}

async function repeat(request: () => Promise<TimedResponse>): Promise<void> {
  for (; ; await Bun.sleep(pauseMs)) console.log(JSON.stringify(await request()));
}

if (sendsPosts) {
  let deliveries = 0;
  const counter = Bun.serve({ hostname: new URL(url).hostname, port: 0, fetch: () => Response.json(++deliveries) });
  // Following a redirect would turn the POST into a GET, whose success would look like a lost delivery.
  void repeat(async () => {
    const response = { ...(await send({ method: "POST", body: counter.url.href, redirect: "manual" })), deliveries };
    deliveries = 0;
    return response;
  });
}
await repeat(send);
