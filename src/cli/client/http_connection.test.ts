import { describe, expect, test } from "bun:test";
import { watchEvents } from "../../client/rest/watch.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import { splitHeaderValues } from "../../env/http.ts";
import type { Impersonation } from "../cli.ts";
import { httpConnection } from "./http_connection.ts";

/** A manual clock whose timers fire only when `fireTimers` is called. */
function manualClock() {
  const timers = new Set<() => void>();
  const clock: Clock = {
    now: () => 0,
    monotonicMs: () => 0,
    schedule(_delayMs, callback) {
      timers.add(callback);
      return { cancel: () => void timers.delete(callback) };
    },
  };
  return {
    clock,
    timers,
    fireTimers: () => {
      for (const callback of timers) callback();
    },
  };
}

const access = { server: "https://boat:6443", tls: {}, token: undefined, namespace: undefined };

function createConnection(fetch: HttpClient["fetch"], clock: Clock, as?: Impersonation) {
  return httpConnection({
    access,
    httpClient: { fetch },
    webSocketClient: { connect: () => Promise.reject(new Error("no WebSocket here")) },
    httpRelay: { send: () => Promise.reject(new Error("no network here")) },
    userAgent: "wherry/0.1.0",
    as,
    clock,
    requestTimeoutMs: 2000,
    warn: () => undefined,
  });
}

/** Returns a promise that rejects when `signal` is aborted, as fetch does. */
function rejectOnAbort(signal: AbortSignal | null | undefined): Promise<never> {
  return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason), { once: true }));
}

const request = { method: "GET", path: "/api/v1/pods" } as const;
const timeoutMessage = "error: the server https://boat:6443 did not finish responding within 2s (--request-timeout)";

describe("--request-timeout", () => {
  test("aborts a request that gets no response, and cancels the timer after a response", async () => {
    const { clock, timers, fireTimers } = manualClock();
    const unansweredRequest = createConnection((_url, init) => rejectOnAbort(init?.signal), clock).json(request);
    fireTimers();
    await expect(unansweredRequest).rejects.toThrow(timeoutMessage);
    expect(await createConnection(async () => Response.json({ items: [] }), clock).json(request)).toEqual({
      items: [],
    });
    expect(timers.size).toBe(0);
  });

  test("fails a log stream on timeout, but ends a watch without an error", async () => {
    const event = `{"type":"ADDED","object":{}}\n`;
    const open = () => {
      const { clock, fireTimers } = manualClock();
      const api = createConnection(async (_url, init) => {
        const chunks = (async function* () {
          yield new TextEncoder().encode(event);
          await rejectOnAbort(init?.signal);
        })();
        return new Response(
          new ReadableStream<Uint8Array>({
            async pull(controller) {
              const { value } = await chunks.next();
              if (value !== undefined) controller.enqueue(value);
            },
          }),
        );
      }, clock);
      return { api, fireTimers };
    };
    const log = open();
    const reading = (async () => {
      for await (const _ of await log.api.stream(request)) log.fireTimers();
    })();
    await expect(reading).rejects.toThrow(timeoutMessage);
    const watch = open();
    let events = 0;
    for await (const _ of watchEvents(watch.api, request)) {
      events++;
      watch.fireTimers();
    }
    expect(events).toBe(1);
  });
});

test("sends impersonation headers, with percent-encoded extra keys", async () => {
  let sentHeaders = new Headers();
  const extra = { "example.com/ship (old)": ["Wherry", "a,b"] };
  const as = { user: "joe", groups: ["crew", "cn=night,o=shop"], uid: "7", extra };
  await createConnection(
    async (_url, init) => {
      sentHeaders = new Headers(init?.headers);
      return Response.json({});
    },
    manualClock().clock,
    as,
  ).json(request);
  expect(sentHeaders.get("impersonate-user")).toBe("joe");
  expect(sentHeaders.get("impersonate-uid")).toBe("7");
  expect(splitHeaderValues(sentHeaders.get("impersonate-group"))).toEqual(["crew", "cn=night,o=shop"]);
  expect(splitHeaderValues(sentHeaders.get("impersonate-extra-example.com%2Fship%20%28old%29"))).toEqual([
    "Wherry",
    "a,b",
  ]);
});
