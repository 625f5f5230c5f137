/**
 * An HTTP client that never retries: `timed_requests.ts URL PAUSE_MS`. Each request uses a new connection, and prints a
 * `TimedResponse` as a line of JSON. The process exits when its standard input closes.
 */
import type { TimedResponse } from "../support/http_load.ts";

const [url = "", pauseMs] = process.argv.slice(2);
process.stdin.on("end", () => process.exit(0)).resume();
for (;;) {
  const startedMs = performance.now();
  const result = await fetch(url, { keepalive: false, signal: AbortSignal.timeout(30_000) })
    .then(async (response) => ({ status: response.status, text: await response.text() }))
    .catch((error: unknown) => ({ status: 0, text: String(error) }));
  console.log(JSON.stringify({ ...result, ms: performance.now() - startedMs } satisfies TimedResponse));
  await Bun.sleep(Number(pauseMs));
}
