import { expect, test } from "bun:test";
import { keyOfName, sha256Of } from "../cluster/access/account.ts";
import { newCode, tokenOfCode } from "../cluster/access/codes.ts";
import { consoleHostHeader } from "../wherry_api/networking/console_ingress.ts";
import { type Ceremony, clusterOptions, TestPasskey } from "./console.test_support.ts";
import { withConsole } from "./console.ts";
import { withPublicHostRestrictions } from "./public_host.ts";
import { createSessionCookie } from "./session_cookie.ts";

const origin = "https://console.example.com";
const dayMs = 86_400_000;

/** Three servers behind the console's domain. Their API responds with the user's name. */
function setUp() {
  const options = clusterOptions();
  const { accounts, clock, random } = options;
  const api = async ({ headers }: Request) => {
    const user = await accounts.authenticate(headers.get("authorization")?.replace("Bearer ", "") ?? "");
    return Response.json({ name: user?.name }, { status: user === undefined ? 401 : 200 });
  };
  const servers = [1, 2, 3].map((number) => {
    const handler = withConsole({
      ...options,
      api: { fetch: api, upgrade: api },
      address: `192.0.2.1${number}:6443`,
      loadAppFiles: async () => ({}),
      isValidToken: async (token) => (await accounts.authenticate(token)) !== undefined,
    });
    return withPublicHostRestrictions(handler, createSessionCookie(options));
  });

  async function invite(name: string, isJob = false) {
    const id = keyOfName(name) + random.bytes(16).toHex();
    const code = newCode(random, id);
    const link = { sha256: sha256Of(code), expiresAt: new Date(clock.now() + dayMs).toISOString() };
    const account = await accounts.save(name, () => ({
      version: 1,
      id,
      name,
      isJob,
      invitedBy: "owner",
      createdAt: link.expiresAt,
      passkeys: [],
      grants: [{ id: "1", role: "view", app: "shop", namespace: "shop" }],
      links: isJob ? [] : [link],
      tokens: isJob ? [{ kind: "job", sha256: sha256Of(tokenOfCode(code)) }] : [],
    }));
    return { account, id, code };
  }

  /** Sends each request to the next server, unless it `staysAtOneServer`. */
  function browser({ staysAtOneServer = false, address = "198.51.100.7" } = {}) {
    const cookies = new Map<string, string>();
    let key = "";
    let requests = 0;
    const send = async (route: string, body?: object, changedHeaders: Record<string, string> = {}) => {
      const [method = "", path] = route.split(" ");
      const headers = {
        origin,
        [consoleHostHeader]: "1",
        "x-real-ip": address,
        "x-wherry-console": key,
        cookie: [...cookies.values()].join("; "),
        ...changedHeaders,
      };
      const request = new Request(origin + path, { method, headers, ...(body && { body: JSON.stringify(body) }) });
      const response = await servers[staysAtOneServer ? 0 : requests++ % 3]?.fetch(request, { address: "192.0.2.11" });
      const setCookie = response?.headers.get("set-cookie") ?? "";
      if (setCookie !== "") cookies.set(setCookie.split("=")[0] ?? "", setCookie.split(";")[0] ?? "");
      const json = await response?.json();
      key = json.key ?? key;
      return { ...json, status: response?.status, setCookie };
    };
    return {
      send,
      cookies,
      user: async () => (await send("GET /api")).name,
      accept: (invitation: string, page?: string) => send("POST /console/session", { invitation, page }),
      async register(passkey: TestPasskey, changes: Partial<Ceremony> = {}) {
        const { challenge } = await send("POST /console/passkeys/challenge");
        const answer = passkey.create({ challenge, origin, ...changes });
        return send("POST /console/passkeys", { label: "phone", passkey: answer });
      },
      async signIn(passkey: TestPasskey, accountId: string, changes: Partial<Ceremony> = {}, headers = {}) {
        const { challenge } = await send("POST /console/challenge");
        const body = { passkey: passkey.get({ challenge, origin, ...changes }, accountId) };
        return { ...(await send("POST /console/session", body, headers)), body };
      },
    };
  }

  async function personWithPasskey(name: string) {
    const invited = await invite(name);
    const phone = browser();
    const passkey = new TestPasskey();
    await phone.accept(invited.code);
    expect((await phone.register(passkey)).status).toBe(200);
    return { ...invited, phone, passkey };
  }
  return { accounts, clock, invite, browser, personWithPasskey };
}

test("reading an invitation uses nothing up, and accepting it gives one browser a session of 30 days", async () => {
  const { invite, browser, clock } = setUp();
  const { code } = await invite("ada");
  const ada = browser();
  const other = browser();
  for (const reader of [other, ada]) {
    const described = await reader.send("POST /console/invitation", { invitation: code });
    expect(described).toMatchObject({ name: "ada", access: [{ role: "view", app: "shop" }], setCookie: "" });
  }
  expect((await ada.accept(code, "page")).setCookie).toContain(`Max-Age=${30 * 86_400};`);
  // The first response may have been lost.
  expect((await ada.accept(code, "page")).status).toBe(200);
  expect(await other.accept(code, "other")).toMatchObject({
    status: 401,
    message: expect.stringContaining("already used"),
  });
  await clock.advance(30 * dayMs - 1);
  expect([await ada.user(), await other.user()]).toEqual(["ada", undefined]);
  await clock.advance(1);
  expect(await ada.user()).toBeUndefined();
});

test("an altered or expired invitation is refused", async () => {
  const { invite, browser, clock } = setUp();
  const { code } = await invite("ada");
  const altered = code.slice(0, -1) + (code.endsWith("A") ? "B" : "A");
  expect((await browser().accept(altered)).message).toContain("not valid");
  await clock.advance(dayMs);
  expect((await browser().accept(code)).message).toContain("expired");
});

test("a passkey signs in, although each request reaches another server, until the account is revoked", async () => {
  const { personWithPasskey, browser, accounts, invite } = setUp();
  const { id, account, passkey, phone } = await personWithPasskey("ada");
  const laptop = browser();
  expect((await laptop.signIn(passkey, id)).status).toBe(200);
  expect(await laptop.user()).toBe("ada");
  expect((await laptop.send("GET /console/passkeys")).items).toEqual([
    { id: passkey.id, label: "phone", origin, createdAt: expect.any(String), lastUsedAt: expect.any(String) },
  ]);
  await accounts.delete(account);
  // A later person of the same name inherits nothing.
  const namesake = await invite("ada");
  expect([await phone.user(), await laptop.user()]).toEqual([undefined, undefined]);
  for (const accountId of [id, namesake.id])
    expect((await laptop.signIn(passkey, accountId)).message).toContain("revoked");
});

test.each<[string, Partial<Ceremony>]>([
  ["another site", { origin: "https://console.example.org" }],
  ["a subdomain", { origin: "https://shop.console.example.com", rpId: "console.example.com" }],
  ["another port", { origin: `${origin}:8443` }],
  ["the parent domain", { rpId: "example.com" }],
  ["another challenge", { challenge: "b3RoZXI" }],
  ["a user who has not unlocked it", { isUserVerified: false }],
])("a passkey's answer for %s neither registers nor signs in", async (_, changes) => {
  const { personWithPasskey, browser } = setUp();
  const { id, passkey, phone } = await personWithPasskey("ada");
  expect((await phone.register(new TestPasskey(), changes)).status).toBe(401);
  // An app that passes an answer on can choose the headers.
  const site = new URL(changes.origin ?? origin);
  for (const headers of [{}, { origin: site.origin, host: site.host }])
    expect((await browser().signIn(passkey, id, changes, headers)).status).toBe(401);
  expect((await phone.send("GET /console/passkeys")).items).toHaveLength(1);
});

test("a sign-in needs the passkey's own key and account, and works once within five minutes", async () => {
  const { personWithPasskey, browser, clock } = setUp();
  const ada = await personWithPasskey("ada");
  const bob = await personWithPasskey("bob");
  const laptop = browser();
  expect((await laptop.signIn(bob.passkey, ada.id)).status).toBe(401);
  expect((await laptop.signIn(Object.assign(new TestPasskey(), { id: ada.passkey.id }), ada.id)).status).toBe(401);
  const { body, status } = await laptop.signIn(ada.passkey, ada.id);
  expect(status).toBe(200);
  expect((await laptop.send("POST /console/session", body)).message).toContain("already used");
  expect((await browser().send("POST /console/session", body)).message).toContain("another browser");
  const { challenge } = await laptop.send("POST /console/challenge");
  await clock.advance(300_000);
  const late = { passkey: ada.passkey.get({ challenge, origin }, ada.id) };
  expect((await laptop.send("POST /console/session", late)).message).toContain("five minutes");
});

test("requests from another site are refused, and change nothing", async () => {
  const { personWithPasskey, invite } = setUp();
  const { phone, passkey } = await personWithPasskey("ada");
  const { code } = await invite("bob");
  const routes = ["invitation", "session", "challenge", "passkeys/challenge", "passkeys"].map(
    (it) => `POST /console/${it}`,
  );
  for (const route of [...routes, `DELETE /console/passkeys?id=${passkey.id}`])
    for (const other of ["https://shop.example.com", "null", ""])
      expect([route, (await phone.send(route, { invitation: code }, { origin: other })).status]).toEqual([route, 403]);
  expect((await phone.send("GET /console/passkeys")).items).toHaveLength(1);
  expect((await phone.accept(code)).status).toBe(200);
});

test("only a person's session manages passkeys: not a cookie alone, a bearer token or a job", async () => {
  const { personWithPasskey, invite, browser, accounts } = setUp();
  const { phone, id } = await personWithPasskey("ada");
  const authorization = `Bearer ${await accounts.startSession(id)}`;
  const job = browser();
  await job.send("POST /console/session", { token: tokenOfCode((await invite("github", true)).code) });
  for (const route of ["GET /console/passkeys", "POST /console/passkeys/challenge", "DELETE /console/passkeys"])
    expect([
      (await phone.send(route, undefined, { "x-wherry-console": "1" })).status,
      (await browser().send(route, undefined, { authorization })).status,
      (await job.send(route)).status,
    ]).toEqual([401, 401, 403]);
  expect((await browser().send("GET /api", undefined, { authorization })).status).toBe(401);
});

test("a bare address gets no challenge", async () => {
  for (const host of ["192.0.2.11:6443", "[2001:db8::1]:6443"]) {
    const response = await setUp()
      .browser()
      .send("POST /console/challenge", {}, { host, origin: `https://${host}` });
    expect([response.status, response.message]).toEqual([400, expect.stringContaining("need a domain")]);
  }
});

test("removing a passkey signs the other browsers out, and signing out ends a copy of the cookie too", async () => {
  const { personWithPasskey, browser } = setUp();
  const { id, passkey, phone } = await personWithPasskey("ada");
  const laptop = browser();
  await laptop.signIn(passkey, id);
  expect((await laptop.send(`DELETE /console/passkeys?id=${passkey.id}`)).status).toBe(200);
  expect([await phone.user(), await laptop.user()]).toEqual([undefined, "ada"]);
  expect((await phone.signIn(passkey, id)).status).toBe(401);
  const cookie = [...laptop.cookies.values()].join("; ");
  await laptop.send("DELETE /console/session");
  expect((await laptop.send("GET /api", undefined, { cookie })).status).toBe(401);
});

test("after ten failed attempts, an address must wait for a minute, and other addresses need not", async () => {
  const { personWithPasskey, browser, clock } = setUp();
  const { id, passkey } = await personWithPasskey("ada");
  const guesser = browser({ staysAtOneServer: true });
  const attempts = [
    () => guesser.accept("wrong"),
    () => guesser.send("POST /console/invitation", { invitation: "wrong" }),
    () => guesser.send("POST /console/session", { token: "wrong" }),
    () => guesser.send("POST /console/session", { code: "wrong" }),
    () => guesser.signIn(new TestPasskey(), id),
  ];
  for (const expected of [401, 401, 429])
    for (const attempt of attempts) expect((await attempt()).status).toBe(expected);
  expect((await browser({ staysAtOneServer: true, address: "198.51.100.8" }).signIn(passkey, id)).status).toBe(200);
  await clock.advance(60_000);
  expect((await guesser.signIn(passkey, id)).status).toBe(200);
});
