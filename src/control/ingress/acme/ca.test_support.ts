import { createPublicKey, verify } from "node:crypto";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { realClock } from "../../../env/real/clock.ts";
import { realPki } from "../../../env/real/pki/pki.ts";
import { realRandom } from "../../../env/real/random.ts";

interface JwsHeader {
  readonly alg: string;
  readonly nonce: string;
  readonly url: string;
  readonly jwk?: JsonWebKey;
  readonly kid?: string;
}

export interface TestCa extends AsyncDisposable {
  readonly directoryUrl: string;
  readonly caPem: string;
  /** A log of the requests, such as "newOrder shop.example.com". */
  readonly calls: string[];
  /** If set, new orders are rejected with this problem. */
  rejectWith: { readonly type: string; readonly detail: string; readonly retryAfter?: string } | undefined;
  /** The number of valid nonces to reject as stale. */
  noncesToReject: number;
  /** Orders that include one of these hosts get no response. */
  readonly stalledHosts: Set<string>;
  /** The number of new orders that get a 503. */
  ordersToFailWith503: number;
  /**
   * Returns the response to a renewalInfo request: the start of the suggested renewal window, or an HTTP error status.
   */
  renewalInfo: (id: string) => Date | number;
}

/**
 * A minimal RFC 8555 CA on loopback. It checks signatures and nonces, and validates challenges through a callback
 * instead of contacting the host. The tokens of DNS challenges start with "dns-". Certificates are valid for
 * `validDays`.
 */
export async function startTestCa(
  fetchChallenge: (host: string, token: string) => Promise<string | undefined>,
  validDays = 90,
): Promise<TestCa> {
  const pki = realPki(realClock, realRandom);
  const root = await pki.createCa("Test authority", 3650);
  const nonces = new Set<string>();
  const accounts = new Map<string, JsonWebKey>();
  const orders: { hosts: string[]; state: Record<string, string>; certificate?: string }[] = [];
  let nonceCounter = 0;
  let baseUrl = "";

  const thumbprint = async ({ crv, kty, x, y }: JsonWebKey) => {
    const text = new TextEncoder().encode(JSON.stringify({ crv, kty, x, y }));
    return Buffer.from(await crypto.subtle.digest("SHA-256", text)).toString("base64url");
  };
  const orderBody = (orderIndex: number) => {
    const order = orders[orderIndex];
    const states = Object.values(order?.state ?? {});
    const status = order?.certificate ? "valid" : states.every((state) => state === "valid") ? "ready" : "pending";
    return {
      status: states.includes("invalid") ? "invalid" : status,
      authorizations: order?.hosts.map((_, index) => `${baseUrl}/authorization/${orderIndex}/${index}`),
      finalize: `${baseUrl}/finalize/${orderIndex}`,
      ...(order?.certificate ? { certificate: `${baseUrl}/certificate/${orderIndex}` } : {}),
    };
  };

  const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const [, endpoint = "", resourceId = "", hostIndex = "", variant] = (request.url ?? "").split("/");
    const nonce = `nonce-${nonceCounter++}`;
    nonces.add(nonce);
    response.setHeader("replay-nonce", nonce);
    const respond = (status: number, body: unknown, headers: Record<string, string> = {}) => {
      response.writeHead(status, headers);
      response.end(typeof body === "string" ? body : JSON.stringify(body));
    };
    const respondWithProblem = (type: string, detail: string, retryAfter?: string) =>
      respond(
        400,
        { type: `urn:ietf:params:acme:error:${type}`, detail },
        retryAfter ? { "retry-after": retryAfter } : {},
      );
    if (endpoint === "directory")
      return respond(200, {
        newNonce: `${baseUrl}/newNonce`,
        newAccount: `${baseUrl}/newAccount`,
        newOrder: `${baseUrl}/newOrder`,
        renewalInfo: `${baseUrl}/renewalInfo`,
      });
    if (endpoint === "renewalInfo") {
      const start = ca.renewalInfo(resourceId);
      if (typeof start === "number") return respond(start, "");
      return respond(200, { suggestedWindow: { start, end: new Date(start.getTime() + 1000) } });
    }
    if (endpoint === "newNonce") return respond(200, "");

    let text = "";
    for await (const chunk of request) text += chunk;
    const jws: Record<"protected" | "payload" | "signature", string> = JSON.parse(text);
    const header: JwsHeader = JSON.parse(Buffer.from(jws.protected, "base64url").toString());
    const key = header.jwk ?? accounts.get(header.kid ?? "");
    if (key === undefined) return respondWithProblem("accountDoesNotExist", "unknown account");
    const isSigned = verify(
      "sha256",
      Buffer.from(`${jws.protected}.${jws.payload}`),
      { key: createPublicKey({ key: { ...key }, format: "jwk" }), dsaEncoding: "ieee-p1363" },
      Buffer.from(jws.signature, "base64url"),
    );
    if (!isSigned || header.url !== `${baseUrl}${request.url}`)
      return respondWithProblem("malformed", "the signature is wrong");
    if (!nonces.delete(header.nonce) || ca.noncesToReject-- > 0)
      return respondWithProblem("badNonce", "that nonce is old");
    const payload = jws.payload === "" ? undefined : JSON.parse(Buffer.from(jws.payload, "base64url").toString());

    if (endpoint === "newAccount") {
      const keyThumbprint = await thumbprint(key);
      const url = `${baseUrl}/account/${keyThumbprint}`;
      const status = accounts.has(url) ? 200 : 201;
      accounts.set(url, key);
      ca.calls.push(`newAccount ${status}`);
      return respond(status, { status: "valid" }, { location: url });
    }
    if (endpoint === "newOrder") {
      const hosts = payload.identifiers.map(({ value }: { value: string }) => value);
      ca.calls.push(`newOrder ${hosts.join()}${payload.replaces ? ` replaces ${payload.replaces}` : ""}`);
      if (hosts.some((host: string) => ca.stalledHosts.has(host))) return;
      if (ca.ordersToFailWith503-- > 0) return respond(503, "busy", { "retry-after": "0" });
      if (hosts.some((host: string) => !host.startsWith("*") && hosts.includes(host.replace(/^[^.]+/, "*"))))
        return respondWithProblem("malformed", "a name is redundant with a wildcard in the same request");
      if (ca.rejectWith) return respondWithProblem(ca.rejectWith.type, ca.rejectWith.detail, ca.rejectWith.retryAfter);
      orders.push({ hosts, state: Object.fromEntries(hosts.map((host: string) => [host, "pending"])) });
      return respond(201, orderBody(orders.length - 1), { location: `${baseUrl}/order/${orders.length - 1}` });
    }
    const order = orders[Number(resourceId)];
    if (order === undefined) return respondWithProblem("malformed", "there is no such order");
    if (endpoint === "order") return respond(200, orderBody(Number(resourceId)));
    if (endpoint === "authorization" || endpoint === "challenge") {
      const host = order.hosts[Number(hostIndex)] ?? "";
      const token = `token_${resourceId}-${hostIndex}`;
      if (endpoint === "challenge") {
        const usedToken = variant === "dns" ? `dns-${token}` : token;
        const expected = `${usedToken}.${await thumbprint(key)}`;
        order.state[host] = (await fetchChallenge(host, usedToken)) === expected ? "valid" : "invalid";
      }
      const error = { type: "urn:ietf:params:acme:error:unauthorized", detail: `${host} answered something else` };
      const status = order.state[host];
      const url = `${baseUrl}/challenge/${resourceId}/${hostIndex}`;
      const challenge = { type: "http-01", url, token, status, ...(status === "invalid" ? { error } : {}) };
      const dnsChallenge = { type: "dns-01", url: `${url}/dns`, token: `dns-${token}`, status };
      const wildcard = host.startsWith("*.");
      const identifier = { type: "dns", value: wildcard ? host.slice(2) : host };
      return respond(200, {
        status,
        identifier,
        wildcard,
        challenges: [dnsChallenge, ...(wildcard ? [] : [challenge])],
      });
    }
    if (endpoint === "finalize") {
      const der = Buffer.from(payload.csr, "base64url").toString("base64");
      const pem = `-----BEGIN CERTIFICATE REQUEST-----\n${der}\n-----END CERTIFICATE REQUEST-----\n`;
      const { dnsNames } = await pki.readRequest(pem);
      if (dnsNames.join() !== order.hosts.join()) return respondWithProblem("badCSR", "the request is for other names");
      const signingOptions = { usages: ["server"], keyEncipherment: false, validSeconds: validDays * 86_400 } as const;
      order.certificate = (await pki.signRequest(root, pem, signingOptions)) + root.certificatePem;
      return respond(200, orderBody(Number(resourceId)));
    }
    return respond(200, order.certificate ?? "");
  };
  const server = createServer((request, response) => {
    handle(request, response).catch((error: unknown) => response.writeHead(500).end(String(error)));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  // Safe cast: the server listens on a TCP port.
  baseUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const ca: TestCa = {
    directoryUrl: `${baseUrl}/directory`,
    caPem: root.certificatePem,
    calls: [],
    rejectWith: undefined,
    noncesToReject: 0,
    stalledHosts: new Set(),
    ordersToFailWith503: 0,
    renewalInfo: () => new Date("2100-01-01"),
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
  return ca;
}
