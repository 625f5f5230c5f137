import { expect, test } from "bun:test";
import type { Peer } from "../env/http.ts";
import { clusterOptions } from "./console.test_support.ts";
import { withConsole } from "./console.ts";
import { withPublicHostRestrictions } from "./public_host.ts";
import { createSessionCookie } from "./session_cookie.ts";

const host = "console.example.com";
const peer: Peer = { address: "192.0.2.12", certificate: { commonName: "proxy", organizations: ["system:masters"] } };

function createServer() {
  const keyOptions = clusterOptions();
  const apiRequests: { authorization: string | null; peer: Peer }[] = [];
  const api = async (request: Request, from: Peer) => {
    apiRequests.push({ authorization: request.headers.get("authorization"), peer: from });
    return new Response("from the API");
  };
  const inner = withConsole({
    ...keyOptions,
    api: { fetch: api, upgrade: api },
    loadAppFiles: async () => ({ "app.js": "script" }),
    address: "192.0.2.11:6443",
    isValidToken: async () => true,
    publicHost: async () => host,
  });
  const handler = withPublicHostRestrictions(inner, createSessionCookie(keyOptions));
  // Builds a request as the ingress proxy would forward it from the console's public hostname.
  const request = (path: string, headers: Record<string, string> = {}) =>
    new Request(`https://${host}${path}`, {
      headers: { "x-wherry-console-host": "1", "x-real-ip": "198.51.100.7", ...headers },
    });
  const status = async (...args: Parameters<typeof request>) => (await handler.fetch(request(...args), peer)).status;
  const session = createSessionCookie(keyOptions).create("ada");
  const cookie = session.cookie.split(";")[0] ?? "";
  return {
    handler,
    request,
    status,
    apiRequests,
    cookie,
    key: session.key,
    sessionHeaders: { cookie, "x-wherry-console": session.key },
  };
}

test("without a session, the public hostname serves only the console's page", async () => {
  const { status, apiRequests, cookie } = createServer();
  expect([await status("/"), await status("/console/"), await status("/console/app.js")]).toEqual([302, 200, 200]);
  for (const path of ["/version", "/healthz", "/cacerts", "/api/v1/pods", "/console/../version"])
    for (const headers of [
      {},
      { cookie },
      { cookie, "x-wherry-console": "1" },
      { authorization: "Bearer admin", "x-wherry-console": "1" },
    ])
      expect([path, await status(path, headers)]).toEqual([path, 401]);
  expect(apiRequests).toEqual([]);
});

test("a proxied request carries the session's token and the client's address, but not the proxy's certificate", async () => {
  const { status, apiRequests, sessionHeaders } = createServer();
  expect(await status("/wherry/v1/agents", { ...sessionHeaders, authorization: "Bearer other" })).toBe(200);
  expect(apiRequests).toEqual([
    { authorization: "Bearer ada", peer: { address: peer.address, forwardedFor: "198.51.100.7" } },
  ]);
});

test("node join routes are blocked even with a session", async () => {
  const { status, sessionHeaders } = createServer();
  for (const path of ["/wherry/v1/join", "/wherry/v1/%6Aoin/", "/wherry/v1/agent/join"])
    expect(await status(path, sessionHeaders)).toBe(404);
});

test("only the console's own origin can open a WebSocket", async () => {
  const { handler, request, apiRequests, cookie, key } = createServer();
  const socketHeaders = { cookie, "sec-websocket-protocol": `wherry-session-key.${key}` };
  for (const origin of [
    "https://shop.example.com",
    `http://${host}`,
    `https://${host}:8443`,
    "null",
    `https://${host}`,
  ])
    await handler.upgrade(request("/api/v1/namespaces/a/pods/b/exec", { ...socketHeaders, origin }), peer);
  expect(apiRequests.map(({ authorization }) => authorization)).toEqual(["Bearer ada"]);
});

test("a sign-in link for the public hostname includes the issuing server's address", async () => {
  const request = new Request("https://192.0.2.11:6443/console/code", {
    method: "POST",
    headers: { authorization: "Bearer ada" },
  });
  const { code, link } = await (await createServer().handler.fetch(request, peer)).json();
  expect(link).toBe(`https://${host}/console/#code=${code}_192_0_2_11`);
});
