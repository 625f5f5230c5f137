/** Watches Docker's events for this cluster's containers, and reconnects if the stream is interrupted. */
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import { labels } from "../../container/names.ts";
import type { RuntimeEvent } from "../../container/runtime.ts";
import { DockerEvent, type InspectedContainer } from "../responses.ts";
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
        // Other events, such as `exec` and `oom`, do not change a container's state.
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

/** A container whose process is killed for lack of memory exits within this time. */
const exitAfterKillMs = 5000;
/** Docker keeps only its last 256 events, so an older exit cannot be looked up. */
const eventsKeptMs = 60_000;

/** Docker's `OOMKilled` stays set after any process was killed. This clears it if the container lived on. */
export async function withTrueOomFlag(
  { connection, clock }: { readonly connection: Pick<DockerConnection, "stream">; readonly clock: Clock },
  inspected: InspectedContainer,
): Promise<InspectedContainer> {
  const { Id, State } = inspected;
  if (!State.OOMKilled || State.Status !== "exited") return inspected;
  const endMs = Date.parse(State.FinishedAt);
  const nowMs = clock.now();
  const [since, until] = [endMs - exitAfterKillMs, nowMs].map((ms) => (ms / 1000).toFixed(3));
  const query = { since, until, filters: { container: [Id], event: ["oom"] } };
  const kills = await connection
    .stream("GET", "/events", { query })
    .then((stream) => Array.fromAsync(jsonLines(stream)))
    .catch(() => undefined);
  const isUnknown = kills === undefined || (kills.length === 0 && nowMs - endMs > eventsKeptMs);
  const OOMKilled = isUnknown ? State.ExitCode === 137 : State.ExitCode !== 0 && kills.length > 0;
  return { ...inspected, State: { ...State, OOMKilled } };
}
