import { expect, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { clusterOptions } from "./console.test_support.ts";
import { withConsole } from "./console.ts";

const host = "192.0.2.11:6443";

function createServer(caKeyPem = "key") {
  const options = clusterOptions(caKeyPem);
  const authorizations: (string | null)[] = [];
  const receivedHeaders: Headers[] = [];
  const record = (request: Request) => {
    receivedHeaders.push(request.headers);
    authorizations.push(request.headers.get("authorization"));
    return Promise.resolve(new Response("from the API"));
  };
  const handler = withConsole({
    api: { fetch: record, upgrade: record },
    loadAppFiles: async () => ({ "app.js": "script", "app.css": "style", "part-1.js": "part" }),
    address: host,
    isValidToken: async (token) => token.startsWith("good"),
    ...options,
  });
  const request = (method: string, path: string, headers: Record<string, string> = {}, body?: unknown) =>
    new Request(`https://${host}${path}`, {
      method,
      headers: { host, ...headers },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
  const peer = { address: "192.0.2.1" };
  return {
    clock: options.clock,
    authorizations,
    receivedHeaders,
    send: (...args: Parameters<typeof request>) => handler.fetch(request(...args), peer),
    upgrade: (headers: Record<string, string>) => handler.upgrade(request("GET", "/api/v1/x", headers), peer),
  };
}

const origin = { origin: `https://${host}` };

/** Signs in. A session consists of a cookie and a session key, and each API request must carry both. */
async function signIn(instance: ReturnType<typeof createServer>) {
  const response = await instance.send("POST", "/console/session", origin, { token: "good" });
  expect(response.status).toBe(200);
  const { key }: { key: string } = await response.json();
  const cookie = (response.headers.get("set-cookie") ?? "").split(";")[0] ?? "";
  const socketHeaders = { "sec-websocket-protocol": `v5.channel.k8s.io, wherry-session-key.${key}` };
  return { cookie, key, keyHeader: { "x-wherry-console": key }, socketHeaders };
}

const cookieOf = async (instance: ReturnType<typeof createServer>) => (await signIn(instance)).cookie;

test("a proxy is told not to buffer the page's responses", async () => {
  const instance = createServer();
  const { cookie, keyHeader } = await signIn(instance);
  const { headers } = await instance.send("GET", "/api/v1/pods?watch=true", { cookie, ...keyHeader });
  expect(headers.get("x-accel-buffering")).toBe("no");
});

test("the session cookie works only with its session key, and the page's HTML does not contain that key", async () => {
  const instance = createServer();
  const { cookie, key, keyHeader } = await signIn(instance);
  const other = await signIn(instance);
  for (const guess of ["1", "", "null", other.key, key.slice(1), `${key}0`]) {
    await instance.send("GET", "/api/v1/pods", { cookie, ...origin, "x-wherry-console": guess });
    await instance.upgrade({ cookie, ...origin, "sec-websocket-protocol": `wherry-session-key.${guess}` });
  }
  await instance.upgrade({ cookie, ...origin });
  await instance.send("GET", "/api/v1/pods", keyHeader);
  expect(new Set(instance.authorizations)).toEqual(new Set([null]));
  expect(await (await instance.send("GET", "/console/", { cookie })).text()).not.toContain(key);
});

test("the API handler receives neither the session cookie nor the session key", async () => {
  const instance = createServer();
  const { cookie, key, keyHeader, socketHeaders } = await signIn(instance);
  await instance.send("GET", "/api/v1/namespaces/a/pods/b/proxy/", { cookie, ...keyHeader });
  await instance.upgrade({ cookie, ...origin, ...socketHeaders });
  expect(instance.authorizations).toEqual(["Bearer good", "Bearer good"]);
  expect(JSON.stringify(instance.receivedHeaders.map((headers) => [...headers]))).not.toMatch(
    new RegExp(`${key}|__Host`),
  );
  expect(instance.receivedHeaders[1]?.get("sec-websocket-protocol")).toBe("v5.channel.k8s.io");
});

test("a sign-in link works once and expires after two minutes", async () => {
  const instance = createServer();
  const createCode = async () => {
    const response = await instance.send("POST", "/console/code", { authorization: "Bearer good" });
    const issued: { code: string; address: string } = await response.json();
    expect(issued.address).toBe(host);
    return issued.code;
  };
  const signInStatus = async (body: unknown) => (await instance.send("POST", "/console/session", origin, body)).status;
  const first = await createCode();
  expect(await signInStatus({ code: first })).toBe(200);
  expect(await signInStatus({ code: first })).toBe(401);
  // The same page may reuse its code, because the first response may have been lost.
  const second = await createCode();
  const pageId = "a page";
  expect([
    await signInStatus({ code: second, page: pageId }),
    await signInStatus({ code: second, page: pageId }),
  ]).toEqual([200, 200]);
  expect([await signInStatus({ code: second, page: "another" }), await signInStatus({ code: second })]).toEqual([
    401, 401,
  ]);
  const expiredCode = await createCode();
  await instance.clock.advance(120_000);
  expect(await signInStatus({ code: expiredCode })).toBe(401);
  expect((await instance.send("POST", "/console/code", { authorization: "Bearer bad" })).status).toBe(401);
  expect((await instance.send("POST", "/console/code")).status).toBe(400);
});

test("a session authenticates the page's requests on every server for twelve hours", async () => {
  const instance = createServer();
  const { cookie, keyHeader, socketHeaders } = await signIn(instance);
  await instance.send("GET", "/api/v1/pods", { cookie, ...keyHeader });
  // The cookie alone must not authenticate, because a link, an image or a form on another site could cause this
  // request.
  await instance.send("GET", "/api/v1/pods", { cookie });
  await instance.upgrade({ cookie, ...socketHeaders, ...origin });
  await instance.upgrade({ cookie, ...socketHeaders, origin: "https://elsewhere.example" });
  await instance.upgrade({ cookie, ...socketHeaders });
  expect(instance.authorizations).toEqual(["Bearer good", null, "Bearer good", null, null]);

  const sameClusterServer = createServer();
  const otherCluster = createServer("another key");
  for (const other of [sameClusterServer, otherCluster])
    await other.send("GET", "/api/v1/pods", { cookie, ...keyHeader });
  expect([...sameClusterServer.authorizations, ...otherCluster.authorizations]).toEqual(["Bearer good", null]);

  await instance.clock.advance(12 * 3_600_000);
  await instance.send("GET", "/api/v1/pods", { cookie, ...keyHeader });
  expect(instance.authorizations.at(-1)).toBeNull();
});

test("scripts cannot read the cookie, and a modified cookie is ignored", async () => {
  const instance = createServer();
  const response = await instance.send("POST", "/console/session", origin, { token: "good" });
  expect(response.headers.get("set-cookie")).toMatch(/^__Host-wherry=.*; Path=\/; Secure; HttpOnly; SameSite=Strict$/);
  expect(response.headers.get("set-cookie")).not.toContain("good");
  const { cookie, keyHeader } = await signIn(instance);
  for (const invalidCookie of [`${cookie.slice(0, -4)}AAAA`, "__Host-wherry=", "__Host-wherry=%%%", "other=1"])
    await instance.send("GET", "/api/v1/pods", { cookie: invalidCookie, ...keyHeader });
  expect(instance.authorizations).toEqual([null, null, null, null]);
});

test("signing in requires a valid token and a same-origin request", async () => {
  const instance = createServer();
  const signInStatus = async (headers: Record<string, string>, body: unknown) =>
    (await instance.send("POST", "/console/session", headers, body)).status;
  expect(await signInStatus(origin, { token: "bad" })).toBe(401);
  expect(await signInStatus({ origin: "https://elsewhere.example" }, { token: "good" })).toBe(403);
  expect(await signInStatus({}, { token: "good" })).toBe(403);
  expect(await signInStatus(origin, { token: "" })).toBe(400);
  expect(await signInStatus(origin, "text")).toBe(400);
});

test("a browser keeps the parts, whose names change with their contents, and asks again for the rest", async () => {
  const instance = createServer();
  const cacheControl = async (name: string) =>
    (await instance.send("GET", `/console/${name}`)).headers.get("cache-control") ?? "";
  expect(await cacheControl("part-1.js")).toContain("immutable");
  for (const name of ["", "app.js", "app.css"]) expect(await cacheControl(name)).toBe("no-cache");
  expect(await cacheControl("part-2.js")).not.toContain("max-age");
});

test("the page has a strict content security policy, and other paths go to the API", async () => {
  const instance = createServer();
  const page = await instance.send("GET", "/console/");
  const policy = page.headers.get("content-security-policy") ?? "";
  expect(policy).toContain("default-src 'none'; script-src 'self' 'nonce-");
  expect(policy).not.toContain("unsafe");
  expect(await page.text()).toContain(`nonce="${/'nonce-([^']+)'/.exec(policy)?.[1]}"`);
  expect(await (await instance.send("GET", "/console/app.js")).text()).toBe("script");
  expect(await (await instance.send("GET", "/console/part-1.js")).text()).toBe("part");
  expect((await instance.send("GET", "/console/part-2.js")).status).toBe(404);
  expect((await instance.send("GET", "/console")).headers.get("location")).toBe("/console/");
  expect((await instance.send("GET", "/console/other")).status).toBe(404);
  expect(await (await instance.send("GET", "/consoles")).text()).toBe("from the API");
});

test("static files are served compressed, or with 304 if they are unchanged", async () => {
  const instance = createServer();
  const first = await instance.send("GET", "/console/app.js", { "accept-encoding": "gzip, br" });
  expect(first.headers.get("content-encoding")).toBe("gzip");
  expect(gunzipSync(await first.arrayBuffer()).toString()).toBe("script");
  const revalidation = await instance.send("GET", "/console/app.js", {
    "if-none-match": first.headers.get("etag") ?? "",
  });
  expect(revalidation.status).toBe(304);
});

test("sign-in rejects a token that is too long for a cookie, and reports the token's length", async () => {
  const instance = createServer();
  const response = await instance.send("POST", "/console/session", origin, { token: "good".padEnd(3500, "!") });
  expect([response.status, (await response.json()).message]).toEqual([400, expect.stringContaining("3500 characters")]);
});

test("the page indicates whether the request had a session", async () => {
  const instance = createServer();
  const page = async (headers: Record<string, string>) => (await instance.send("GET", "/console/", headers)).text();
  expect(await page({})).toContain('name="session" content="false"');
  expect(await page({ cookie: await cookieOf(instance) })).toContain('name="session" content="true"');
});

test("a signed-in user's page is compressed and includes a placeholder layout", async () => {
  const instance = createServer();
  const response = await instance.send("GET", "/console/", {
    cookie: await cookieOf(instance),
    "accept-encoding": "gzip",
  });
  const text = gunzipSync(await response.arrayBuffer()).toString();
  expect(text).toMatch(/<style nonce="[^"]+">style<\/style>.*Wherry.*Checking/s);
  expect(text).not.toContain("stylesheet");
  expect(await (await instance.send("GET", "/console/")).text()).not.toContain("Overview");
});
