/** Runs the installed lego, or the one that LEGO names, against a DNS provider and a resolver on loopback. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { createHash } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { findProgram } from "../../../../env/real/host/find_program.ts";
import { pki } from "../../certificates.test_support.ts";
import { AccountKey } from "../account_key.ts";
import { explainLegoFailure } from "../dns_challenges.ts";
import { realLego } from "./lego.ts";

setDefaultTimeout(60_000);

const program = process.env.LEGO ?? findProgram("lego");
const legoTest = test.skipIf(program === undefined).concurrent;
const lego = realLego(pki, () => program);

async function setUp(password: string, provider = "httpreq") {
  const calls: string[] = [];
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      if (request.headers.get("authorization") !== `Basic ${btoa("owner:right-token")}`)
        return new Response(`${password} is unknown`, { status: 401 });
      const { fqdn, value } = await request.json();
      calls.push(`${new URL(request.url).pathname} ${fqdn} ${value}`);
      return new Response("");
    },
  });
  // Answers every query with no records.
  const resolver = createSocket("udp4", (query, { port, address }) => {
    query.writeUInt16BE(0x8180, 2);
    resolver.send(query, port, address);
  });
  await once(resolver.bind(0, "127.0.0.1"), "listening");
  const credentials = {
    HTTPREQ_ENDPOINT: api.url.origin,
    HTTPREQ_USERNAME: "owner",
    HTTPREQ_PASSWORD: password,
    HTTPREQ_POLLING_INTERVAL: "0",
  };
  const resolvers = [`127.0.0.1:${resolver.address().port}`];
  const zone = { name: "example.test", provider, credentials, namespaces: [], resolvers, propagationCheck: false };
  const { privateKeyPem: accountKeyPem } = await pki.createPeerIdentity("account");
  const challenge = {
    zone,
    host: "*.example.test",
    token: "t0ken",
    accountKeyPem,
    signal: new AbortController().signal,
  };
  return {
    calls,
    challenge,
    async [Symbol.asyncDispose]() {
      resolver.close();
      await api.stop(true);
    },
  };
}

legoTest.each(["succeeds", "throws"])(
  "the record exists exactly while an action runs that %s (needs lego)",
  async (how) => {
    await using fixture = await setUp("right-token");
    const { calls, challenge } = fixture;
    const result = await lego(challenge, async () => {
      calls.push("action");
      if (how === "throws") throw new Error("the CA is down");
    }).catch((error: Error) => error.message);
    const keyAuthorization = new AccountKey(challenge.accountKeyPem).keyAuthorization(challenge.token);
    const record = `_acme-challenge.example.test. ${createHash("sha256").update(keyAuthorization).digest("base64url")}`;
    expect(result).toBe(how === "throws" ? "the CA is down" : "published");
    expect(calls).toEqual([`/present ${record}`, "action", `/cleanup ${record}`]);
  },
);

legoTest.each([
  ["httpreq", "$HTTPREQ_PASSWORD is unknown"],
  ["nosuch", "which the leader's lego lacks"],
])("the failure of the provider %s is explained without the token (needs lego)", async (provider, expected) => {
  await using fixture = await setUp("wrong-token", provider);
  const { challenge } = fixture;
  const result = await lego(challenge, () => Promise.reject(new Error("must not run")));
  const text =
    result === "published" ? result : JSON.stringify(explainLegoFailure(result, challenge.zone, challenge.host));
  expect(text).toContain(expected);
  expect(text).not.toContain("wrong-token");
});
