import { expect, test } from "bun:test";
import { createHmac } from "node:crypto";
import type { HttpClient } from "../../../env/http.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realHttpClient } from "../../../env/real/http/client.ts";
import type { Challenge } from "../../../ingress/managed_tls.ts";
import { pki, silentLog } from "../certificates.test_support.ts";
import { orderCertificate } from "./acme_order.ts";
import { AcmeSession, type SessionOptions } from "./acme_session.ts";
import { startTestCa } from "./ca.test_support.ts";

const { signal } = new AbortController();

async function setUp(settings: Partial<SessionOptions> = {}) {
  let served: readonly Challenge[] = [];
  const ca = await startTestCa(
    async (host) => served.find((challenge) => challenge.host === host && !host.startsWith("bad"))?.keyAuthorization,
  );
  const { privateKeyPem } = await pki.createPeerIdentity("account");
  const session = new AcmeSession({
    http: realHttpClient,
    clock: realClock,
    log: silentLog,
    signal,
    directoryUrl: ca.directoryUrl,
    userAgent: "test",
    caPem: async () => undefined,
    accountKeyPem: async () => privateKeyPem,
    ...settings,
  });
  const order = async (...hosts: string[]) => {
    const { requestPem, privateKeyPem } = await pki.createRequest(hosts);
    const serve = (challenges: readonly Challenge[], action: () => Promise<void>) => {
      served = challenges;
      return action();
    };
    return {
      privateKeyPem,
      certificatePem: await orderCertificate({
        session,
        clock: realClock,
        signal,
        hosts,
        requestPem,
        whileServingChallenges: serve,
      }),
    };
  };
  return { ca, order, [Symbol.asyncDispose]: () => ca[Symbol.asyncDispose]() };
}

test("an order succeeds despite stale nonces and a 503", async () => {
  await using fixture = await setUp();
  const hosts = ["shop.example.com", "www.example.com"];
  fixture.ca.noncesToReject = 4;
  fixture.ca.ordersToFailWith503 = 1;
  const pair = await fixture.order(...hosts);
  expect(await pki.inspect(pair.certificatePem)).toMatchObject({ dnsNames: hosts });
  expect(await pki.isIssuedBy(pair.certificatePem, fixture.ca.caPem)).toBe(true);
  expect(await pki.keyMatchesCertificate(pair)).toBe(true);
  await fixture.order(...hosts);
  expect(fixture.ca.calls).toEqual(["newAccount 201", ...Array(3).fill(`newOrder ${hosts}`)]);
});

test("issues a certificate with an empty subject if the hostname is too long for a common name", async () => {
  await using fixture = await setUp();
  const host = `${"l".repeat(60)}.example.com`;
  expect(await pki.inspect((await fixture.order(host)).certificatePem)).toMatchObject({
    commonName: "",
    dnsNames: [host],
  });
});

test("an error includes the problem type, Retry-After and the affected hosts", async () => {
  await using fixture = await setUp();
  const orderErrorFor = (...hosts: string[]) =>
    fixture
      .order(...hosts)
      .catch(({ type, retryAfterMs, hostErrors }) => ({ type, retryAfterMs, hosts: [...hostErrors.keys()] }));
  expect(await orderErrorFor("bad1.test", "good.test", "bad2.test")).toMatchObject({
    type: "unauthorized",
    hosts: ["bad1.test", "bad2.test"],
  });
  fixture.ca.rejectWith = { type: "rejectedIdentifier", detail: 'Cannot issue for "b.test"' };
  expect(await orderErrorFor("a.b.test", "b.test")).toMatchObject({ type: "rejectedIdentifier", hosts: ["b.test"] });
  fixture.ca.rejectWith = { type: "rateLimited", detail: 'too many certificates for "b.test"', retryAfter: "3600" };
  expect(await orderErrorFor("a.b.test", "b.test")).toMatchObject({
    type: "rateLimited",
    retryAfterMs: 3_600_000,
    hosts: [],
  });
});

test("a new account is created with the contact and the external account binding", async () => {
  const decode = (text: string) => JSON.parse(Buffer.from(text, "base64url").toString());
  const requests: Record<"protected" | "payload", string>[] = [];
  const http: HttpClient = {
    async fetch(url, init) {
      if (!url.endsWith("/newAccount")) return realHttpClient.fetch(url, init);
      const request = JSON.parse(String(init?.body));
      if (decode(request.payload).onlyReturnExisting)
        return Response.json({ type: "accountDoesNotExist" }, { status: 400 });
      requests.push(request);
      return realHttpClient.fetch(url, init);
    },
  };
  const externalAccount = { keyId: "kid-1", hmacKey: Buffer.from("secret").toString("base64url") };
  await using fixture = await setUp({ http, email: "ops@example.com", externalAccount });
  await fixture.order("shop.example.com");
  const { jwk, url } = decode(requests[0]?.protected ?? "");
  const { contact, externalAccountBinding: binding } = decode(requests[0]?.payload ?? "");
  expect(contact).toEqual(["mailto:ops@example.com"]);
  expect([decode(binding.protected), decode(binding.payload)]).toEqual([{ alg: "HS256", kid: "kid-1", url }, jwk]);
  expect(binding.signature).toBe(
    createHmac("sha256", "secret").update(`${binding.protected}.${binding.payload}`).digest("base64url"),
  );
});
