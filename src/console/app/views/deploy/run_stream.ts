/**
 * Starts a run and streams its events until it ends. A run is an operation that the server executes, such as an apply
 * or a rollback.
 *
 * Each run has an ID, so that the page can reconnect to it. Disconnects are common if the browser runs on a cluster
 * node, because Chromium aborts all requests whenever its host's IP addresses change, and every pod start changes them.
 */

import { type ApplyEvent, deployPath, operationIdParameter } from "../../../../apps/deploy/protocol/protocol.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { ApiFailure, fetchApi } from "../../api.ts";
import { linesOf } from "../../live_objects.ts";

/** A stream that is silent for this long is reconnected. The server sends an empty line every 15 seconds. */
const silenceTimeoutMs = 40_000;
const retryMs = 1000;
const maxRetries = 300;
const maxBusyRetries = 30;

/**
 * Starts the run, and returns all of its events. After each new event, calls `onEvents` with the events so far. The
 * last event is "done", unless the server restarted or was unreachable for minutes. Throws if the server rejects the
 * run.
 */
export async function startAndFollowRun(
  action: "apply" | "rollback" | "remove" | "stop" | "start",
  body: string,
  onEvents?: (events: readonly ApplyEvent[]) => void,
): Promise<readonly ApplyEvent[]> {
  const query = `?${operationIdParameter}=${crypto.randomUUID()}`;
  let events: readonly ApplyEvent[] = [];
  let hasStarted = false;
  for (let retries = 0; retries < maxRetries; retries++) {
    const abortController = new AbortController();
    const startSilenceTimer = () => setTimeout(() => abortController.abort(), silenceTimeoutMs);
    let timer = startSilenceTimer();
    try {
      // If the server has already received this start request, repeating it attaches to the existing run.
      const request = { method: "POST", signal: abortController.signal, ...(hasStarted ? {} : { body }) };
      const response = await fetchApi(`${deployPath}/${hasStarted ? "follow" : action}${query}`, request);
      hasStarted = true;
      let receivedCount = 0;
      for await (const line of linesOf(response)) {
        clearTimeout(timer);
        timer = startSilenceTimer();
        retries = 0;
        // Skip the events that were already received, because every response begins with the run's first event.
        if (line === "" || ++receivedCount <= events.length) continue;
        const event: ApplyEvent = JSON.parse(line);
        events = [...events, event];
        onEvents?.(events);
        if (event.type === "done") return events;
      }
    } catch (error) {
      const status = error instanceof ApiFailure ? error.status : 0;
      if (hasStarted && (status === 401 || status === 404)) break;
      const waitsForSlot = status === 429 && retries < maxBusyRetries;
      if (!hasStarted && status > 0 && status < 502 && !waitsForSlot) throw error;
    } finally {
      clearTimeout(timer);
    }
    await new Promise((resolve) => setTimeout(resolve, retryMs));
  }
  return events;
}

/** Whether the run succeeded, or undefined if its result is unknown. */
export const hasRunSucceeded = (events: readonly ApplyEvent[]) => events.find((event) => event.type === "done")?.isOk;

export const errorsOf = (events: readonly ApplyEvent[]) =>
  events.flatMap((event) => (event.type === "error" ? [forConsole(event.consoleText ?? event.text)] : []));

/** Returns the unconfirmed hazards (risks such as data loss) that stopped the run before it changed anything. */
export const hazardsOf = (events: readonly ApplyEvent[]) =>
  events.flatMap((event) => ("hazards" in event ? event.hazards : []));
