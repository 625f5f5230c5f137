/** Watches Docker's events for this cluster's containers, and reconnects if the stream is interrupted. */
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import { labels } from "../../container/names.ts";
import type { RuntimeEvent } from "../../container/runtime.ts";
import { DockerEvent } from "../responses.ts";
import { jsonLines } from "../streams.ts";
import type { DockerConnection } from "./connection.ts";

export interface EventOptions {
  readonly connection: DockerConnection;
  readonly clusterUid: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Called each time the event stream connects. Docker may have restarted since the previous connection. */
  onConnected(): void;
}

export async function* watchDockerEvents(options: EventOptions, signal: AbortSignal): AsyncGenerator<RuntimeEvent> {
  const { connection, clock, log, clusterUid, onConnected } = options;
  const types: Readonly<Record<string, RuntimeEvent["type"]>> = { start: "started", die: "died", destroy: "removed" };
  let delayMs = 100;
  while (!signal.aborted) {
    try {
      const filters = { type: ["container"], label: [`${labels.cluster}=${clusterUid}`] };
      const stream = await connection.stream("GET", "/events", { query: { filters }, signal });
      onConnected();
      // Events may have been missed while disconnected. An "other" event without a pod UID makes the consumer list all
      // containers again.
      yield { type: "other", podUid: "" };
      delayMs = 100;
      for await (const value of jsonLines(stream)) {
        const event = DockerEvent.parse(value);
        const type = types[event.Action ?? event.status ?? ""];
        // Other events, such as `exec` and `oom`, are not needed. A `die` event follows an `oom`.
        if (type !== undefined) {
          const { ID: containerId, Attributes } = event.Actor ?? {};
          yield { type, podUid: Attributes?.[labels.podUid] ?? "", ...(containerId ? { containerId } : {}) };
        }
      }
    } catch (error) {
      if (!signal.aborted) log.debug("Docker's event stream was interrupted", { error: describeError(error) });
    }
    await sleep(clock, delayMs, signal);
    delayMs = nextBackoffMs(delayMs, 5000);
  }
}
