/** Reads the bodies of webhook deliveries, which are not yet authenticated, with limits on size, time and memory. */
import type { Clock } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";

/** The maximum size of a webhook body from GitHub or GitLab. */
const maxBodyBytes = 25 * 1024 * 1024;
/** GitHub and GitLab wait this long for the response. */
const timeoutMs = 10_000;
const bufferBytes = 128 * 1024;
const maxBuffers = 16;

const tooLarge = () =>
  new StatusError(413, "RequestEntityTooLarge", "the body is larger than 25 MiB. The next regular poll finds the push");

export class BodyReader {
  readonly #clock: Clock;
  #buffersInUse = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Passes every chunk of the body to `onChunk`, and returns the body as text. Returns undefined instead if the body
   * does not fit in a buffer, or if all buffers are in use. A request never waits for a buffer, so slow requests cannot
   * block others.
   */
  async read(request: Request, onChunk: (chunk: Uint8Array) => void): Promise<string | undefined> {
    if (Number(request.headers.get("content-length")) > maxBodyBytes) throw tooLarge();
    const reader = request.body?.getReader();
    if (reader === undefined) return "";
    const buffer = this.#buffersInUse < maxBuffers ? Buffer.allocUnsafe(bufferBytes) : undefined;
    if (buffer !== undefined) this.#buffersInUse++;
    const cancel = () => void reader.cancel().catch(() => undefined);
    let hasTimedOut = false;
    const timer = this.#clock.schedule(timeoutMs, () => {
      hasTimedOut = true;
      cancel();
    });
    try {
      for (let size = 0; ;) {
        const { done, value } = await reader.read().catch(() => {
          throw new StatusError(400, "BadRequest", "the body is incomplete");
        });
        if (hasTimedOut) throw new StatusError(408, "Timeout", `the body did not arrive within ${timeoutMs / 1000} s`);
        if (done) return size <= bufferBytes ? buffer?.toString("utf8", 0, size) : undefined;
        if (size + value.length <= bufferBytes) buffer?.set(value, size);
        size += value.length;
        if (size > maxBodyBytes) throw tooLarge();
        onChunk(value);
      }
    } finally {
      if (buffer !== undefined) this.#buffersInUse--;
      timer.cancel();
      cancel();
    }
  }
}
