/**
 * Delays the start of a one-off container (as in `docker compose run`) until its client has attached, so that none of
 * its output is lost.
 */
import { type Clock, sleep } from "../../env/clock.ts";
import type { RuntimeStream } from "./runtime.ts";

/** If no client attaches within this time, the container starts detached. */
const attachTimeoutMs = 60_000;

export class AttachGate {
  readonly #clock: Clock;
  readonly #waitingContainers = new Map<string, { readonly id: string; readonly attached: AbortController }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Waits until a client attaches to the container, which has been created but not started. Also returns after
   * `attachTimeoutMs`, or when `signal` is aborted.
   */
  async wait(podUid: string, container: string, id: string, signal: AbortSignal): Promise<void> {
    const key = `${podUid}/${container}`;
    const attached = new AbortController();
    this.#waitingContainers.set(key, { id, attached });
    await sleep(this.#clock, attachTimeoutMs, AbortSignal.any([signal, attached.signal]));
    this.#waitingContainers.delete(key);
  }

  /**
   * Attaches to a container that is waiting for a client, and lets it start. Returns undefined if the container is not
   * waiting. The output begins with an empty chunk, which confirms the attachment.
   */
  async attach(
    podUid: string,
    container: string,
    openStream: (id: string) => Promise<RuntimeStream>,
  ): Promise<RuntimeStream | undefined> {
    const waiting = this.#waitingContainers.get(`${podUid}/${container}`);
    if (waiting === undefined) return undefined;
    const stream = await openStream(waiting.id);
    waiting.attached.abort();
    async function* output(): RuntimeStream["output"] {
      yield { stream: "stdout", bytes: new Uint8Array() };
      yield* stream.output;
    }
    return { ...stream, output: output() };
  }
}
