import { expect, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { VirtualClock } from "../sim/clock.ts";
import { SeededRandom } from "../sim/random.ts";
import { withConsole } from "./console.ts";

const host = "192.0.2.11:6443";

function server(caKeyPem = "key") {
  const clock = new VirtualClock();
  const asked: (string | null)[] = [];
  const received: Headers[] = [];
  const note = (request: Request) => {
    received.push(request.headers);
    asked.push(request.headers.get("authorization"));
    return Promise.resolve(new Response("from the API"));
  };
  const handler = withConsole({
    api: { fetch: note, upgrade: note },
    app: async () => ({ "app.js": "script", "app.css": "style", "part-1.js": "part" }),
    address: host,
    isKnown: async (token) => token.startsWith("good"),
    caKeyPem,
    clock,
    random: new SeededRandom(1),
  });
  const request = (method: string, path: string, headers: Record<string, string> = {}, body?: unknown) =>
    new Request(`https://${host}${path}`, {
      method,
      headers: { host, ...headers },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
  const peer = { address: "192.0.2.1" };
  return {
    clock,
    asked,
    received,
    send: (...what: Parameters<typeof request>) => handler.fetch(request(...what), peer),
    upgrade: (headers: Record<string, string>) => handler.upgrade(request("GET", "/api/v1/x", headers), peer),
  };
}

const origin = { origin: `https://${host}` };

async function sessionOf(one: ReturnType<typeof server>) {
  const answer = await one.send("POST", "/console/session", origin, { token: "good" });
  expect(answer.status).toBe(200);
  const { key }: { key: string } = await answer.json();
  const cookie = (answer.headers.get("set-cookie") ?? "").split(";")[0] ?? "";
  const socket = { "sec-websocket-protocol": `v5.channel.k8s.io, wherry-session-key.${key}` };
  return { cookie, key, own: { "x-wherry-console": key }, socket };
}

const cookieOf = async (one: ReturnType<typeof server>) => (await sessionOf(one)).cookie;

test("the cookie is useless without its own key, and no response to the cookie reveals the key", async () => {
  const one = server();
  const [{ cookie, key, own }, other] = [await sessionOf(one), await sessionOf(one)];
  for (const guess of ["1", "", "null", other.key, key.slice(1), `${key}0`]) {
    await one.send("GET", "/api/v1/pods", { cookie, ...origin, "x-wherry-console": guess });
    await one.upgrade({ cookie, ...origin, "sec-websocket-protocol": `wherry-session-key.${guess}` });
  }
  await one.upgrade({ cookie, ...origin });
  await one.send("GET", "/api/v1/pods", own);
  expect(new Set(one.asked)).toEqual(new Set([null]));
  expect(await (await one.send("GET", "/console/", { cookie })).text()).not.toContain(key);
});

test("the API receives neither the cookie nor the key", async () => {
  const one = server();
  const { cookie, key, own, socket } = await sessionOf(one);
  await one.send("GET", "/api/v1/namespaces/a/pods/b/proxy/", { cookie, ...own });
  await one.upgrade({ cookie, ...origin, ...socket });
  expect(one.asked).toEqual(["Bearer good", "Bearer good"]);
  expect(JSON.stringify(one.received.map((headers) => [...headers]))).not.toMatch(new RegExp(`${key}|__Host`));
  expect(one.received[1]?.get("sec-websocket-protocol")).toBe("v5.channel.k8s.io");
});

test("a link signs in once, and not after two minutes", async () => {
  const one = server();
  const code = async () => {
    const answer = await one.send("POST", "/console/code", { authorization: "Bearer good" });
    const given: { code: string; address: string } = await answer.json();
    expect(given.address).toBe(host);
    return given.code;
  };
  const enter = async (body: unknown) => (await one.send("POST", "/console/session", origin, body)).status;
  const first = await code();
  expect(await enter({ code: first })).toBe(200);
  expect(await enter({ code: first })).toBe(401);
  // The same page may reuse its code, because the first response may have been lost.
  const [second, page] = [await code(), "a page"];
  expect([await enter({ code: second, page }), await enter({ code: second, page })]).toEqual([200, 200]);
  expect([await enter({ code: second, page: "another" }), await enter({ code: second })]).toEqual([401, 401]);
  const late = await code();
  await one.clock.advance(120_000);
  expect(await enter({ code: late })).toBe(401);
  expect((await one.send("POST", "/console/code", { authorization: "Bearer bad" })).status).toBe(401);
  expect((await one.send("POST", "/console/code")).status).toBe(400);
});

test("a cookie counts for what the page itself asks, on every server of the cluster, for twelve hours", async () => {
  const one = server();
  const { cookie, own, socket } = await sessionOf(one);
  await one.send("GET", "/api/v1/pods", { cookie, ...own });
  // Without the key, this could be a link, an image or a form on any site.
  await one.send("GET", "/api/v1/pods", { cookie });
  await one.upgrade({ cookie, ...socket, ...origin });
  await one.upgrade({ cookie, ...socket, origin: "https://elsewhere.example" });
  await one.upgrade({ cookie, ...socket });
  expect(one.asked).toEqual(["Bearer good", null, "Bearer good", null, null]);

  const [sibling, stranger] = [server(), server("another key")];
  for (const other of [sibling, stranger]) await other.send("GET", "/api/v1/pods", { cookie, ...own });
  expect([...sibling.asked, ...stranger.asked]).toEqual(["Bearer good", null]);

  await one.clock.advance(12 * 3_600_000);
  await one.send("GET", "/api/v1/pods", { cookie, ...own });
  expect(one.asked.at(-1)).toBeNull();
});

test("scripts cannot read the cookie, and a changed one is nobody's", async () => {
  const one = server();
  const answer = await one.send("POST", "/console/session", origin, { token: "good" });
  expect(answer.headers.get("set-cookie")).toMatch(/^__Host-wherry=.*; Path=\/; Secure; HttpOnly; SameSite=Strict$/);
  expect(answer.headers.get("set-cookie")).not.toContain("good");
  const { cookie, own } = await sessionOf(one);
  for (const wrong of [`${cookie.slice(0, -4)}AAAA`, "__Host-wherry=", "__Host-wherry=%%%", "other=1"])
    await one.send("GET", "/api/v1/pods", { cookie: wrong, ...own });
  expect(one.asked).toEqual([null, null, null, null]);
});

test("signing in takes a known token, from the console's own page", async () => {
  const one = server();
  const enter = async (headers: Record<string, string>, body: unknown) =>
    (await one.send("POST", "/console/session", headers, body)).status;
  expect(await enter(origin, { token: "bad" })).toBe(401);
  expect(await enter({ origin: "https://elsewhere.example" }, { token: "good" })).toBe(403);
  expect(await enter({}, { token: "good" })).toBe(403);
  expect(await enter(origin, { token: "" })).toBe(400);
  expect(await enter(origin, "text")).toBe(400);
});

test("the page allows only what this server sends, and the rest goes to the API", async () => {
  const one = server();
  const page = await one.send("GET", "/console/");
  const policy = page.headers.get("content-security-policy") ?? "";
  expect(policy).toContain("default-src 'none'; script-src 'self' 'nonce-");
  expect(policy).not.toContain("unsafe");
  expect(await page.text()).toContain(`nonce="${/'nonce-([^']+)'/.exec(policy)?.[1]}"`);
  expect(await (await one.send("GET", "/console/app.js")).text()).toBe("script");
  expect(await (await one.send("GET", "/console/part-1.js")).text()).toBe("part");
  expect((await one.send("GET", "/console/part-2.js")).status).toBe(404);
  expect((await one.send("GET", "/console")).headers.get("location")).toBe("/console/");
  expect((await one.send("GET", "/console/other")).status).toBe(404);
  expect(await (await one.send("GET", "/consoles")).text()).toBe("from the API");
});

test("a browser gets the application compressed, and only once while it is the same", async () => {
  const one = server();
  const first = await one.send("GET", "/console/app.js", { "accept-encoding": "gzip, br" });
  expect(first.headers.get("content-encoding")).toBe("gzip");
  expect(gunzipSync(await first.arrayBuffer()).toString()).toBe("script");
  const again = await one.send("GET", "/console/app.js", { "if-none-match": first.headers.get("etag") ?? "" });
  expect(again.status).toBe(304);
});

test("a token that no browser would keep is refused with the reason", async () => {
  const one = server();
  const answer = await one.send("POST", "/console/session", origin, { token: "good".padEnd(3500, "!") });
  expect([answer.status, (await answer.json()).message]).toEqual([400, expect.stringContaining("3500 characters")]);
});

test("the page knows whether it has a session", async () => {
  const one = server();
  const page = async (headers: Record<string, string>) => (await one.send("GET", "/console/", headers)).text();
  expect(await page({})).toContain('name="session" content="false"');
  expect(await page({ cookie: await cookieOf(one) })).toContain('name="session" content="true"');
});

test("the page of who has signed in shows something by itself, and comes compressed", async () => {
  const one = server();
  const answer = await one.send("GET", "/console/", { cookie: await cookieOf(one), "accept-encoding": "gzip" });
  const text = gunzipSync(await answer.arrayBuffer()).toString();
  expect(text).toMatch(/<style nonce="[^"]+">style<\/style>.*Wherry.*Checking/s);
  expect(text).not.toContain("stylesheet");
  expect(await (await one.send("GET", "/console/")).text()).not.toContain("Overview");
});
