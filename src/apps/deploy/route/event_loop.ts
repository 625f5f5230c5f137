import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type Clock, sleep } from "../../../env/clock.ts";

/**
 * Wraps the client so that each request first yields to the event loop. In-process requests do no I/O, so hundreds of
 * them in a row would otherwise block the event loop and stall Raft.
 */
export function withEventLoopYield(api: RestClient, clock: Clock, stop: AbortSignal): RestClient {
  const withStopSignal = (signal: AbortSignal | undefined) =>
    signal === undefined ? stop : AbortSignal.any([stop, signal]);
  return {
    server: api.server,
    json: (request, signal) => sleep(clock, 0).then(() => api.json(request, withStopSignal(signal))),
    stream: (request, signal) => api.stream(request, withStopSignal(signal)),
  };
}
