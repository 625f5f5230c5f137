import { expect, spyOn, test } from "bun:test";
import { clusterOptions } from "../../console/console.test_support.ts";
import { withConsole } from "../../console/console.ts";
import { EndedSessions, maxEndedSessions, withEndedSession } from "../../console/ended_sessions.ts";
import { createSessionCookie } from "../../console/session_cookie.ts";
import type { HttpHandler } from "../../env/http.ts";
import { withoutEndedSessions } from "./ended_sessions.ts";

const origin = "https://192.0.2.11:6443";
const peer = { address: "198.51.100.7" };

/** The API accepts only the owner's token, which no sign-out can revoke. A watch never ends by itself. */
function setUp() {
  const options = clusterOptions();
  const api = async ({ headers, url }: Request) => {
    if (headers.get("authorization") !== "Bearer owner") return new Response(null, { status: 401 });
    return new Response(url.endsWith("/watch") ? new ReadableStream() : null);
  };
  const startServer = (): HttpHandler => {
    const endedSessions = new EndedSessions(options);
    const handler = withConsole({
      ...options,
      endedSessions,
      api: { fetch: api, upgrade: api },
      address: "192.0.2.11:6443",
      loadAppFiles: async () => ({}),
      isValidToken: async (token) => token === "owner",
    });
    return withoutEndedSessions(handler, createSessionCookie(options), endedSessions, options.clock);
  };
  /** Returns a function that sends requests with a copy of the browser's storage. */
  const signIn = async (server: HttpHandler) => {
    const init = { method: "POST", headers: { origin, "content-type": "application/json" }, body: '{"token":"owner"}' };
    const response = await server.fetch(new Request(`${origin}/console/session`, init), peer);
    const { key } = (await response.json()) as { key: string };
    const headers = {
      origin,
      cookie: response.headers.get("set-cookie")?.split(";")[0] ?? "",
      "x-wherry-console": key,
    };
    return (to: HttpHandler, method: string, path: string) =>
      to.fetch(new Request(origin + path, { method, headers }), peer);
  };
  return { ...options, startServer, signIn };
}

test("a sign-out ends a copy of the session on every server, with its streams, and no other session", async () => {
  const { startServer, signIn, clock } = setUp();
  const first = startServer();
  const second = startServer();
  const ended = await signIn(first);
  const other = await signIn(first);
  const watch = (await ended(second, "GET", "/watch")).text();
  expect((await ended(first, "DELETE", "/console/session")).status).toBe(200);
  for (const server of [first, second, startServer()]) {
    expect((await ended(server, "GET", "/api")).status).toBe(401);
    expect((await other(server, "GET", "/api")).status).toBe(200);
  }
  expect(await clock.complete(watch, 2000)).toBe("");
});

test("without a quorum, a sign-out holds on its server at once, and on the others when the quorum is back", async () => {
  const { startServer, signIn, client, clock } = setUp();
  const first = startServer();
  const second = startServer();
  const send = await signIn(first);
  const failing = spyOn(client, "create").mockRejectedValue(new Error("no quorum"));
  expect((await clock.complete(send(first, "DELETE", "/console/session"), 5000)).status).toBe(200);
  expect((await send(first, "GET", "/api")).status).toBe(401);
  failing.mockRestore();
  await clock.advance(10_000);
  expect((await send(second, "GET", "/api")).status).toBe(401);
});

test("the list of ended sessions has a fixed size, and forgets none before it expires", () => {
  const full = Object.fromEntries(Array.from({ length: maxEndedSessions }, (_, at) => [`id${at}`, String(1000 + at)]));
  const entries = withEndedSession(full, { id: "new", endsMs: 9000 }, 0);
  expect(Object.keys(entries)).toHaveLength(maxEndedSessions + 1);
  expect(entries).toMatchObject({ "all-until": "1000", id1: "1001", new: "9000" });
  expect(withEndedSession(entries, { id: "last", endsMs: 9500 }, 9000)).toEqual({ last: "9500" });
});
