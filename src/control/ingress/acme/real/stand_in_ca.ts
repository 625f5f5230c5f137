/** An ACME server on loopback that offers one DNS-01 challenge, and issues nothing. It holds no secret. */
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import type { Pki } from "../../../../env/pki.ts";

/** How long a response waits for `action`. lego 4.9 gives up on a request after 15 seconds, and otherwise polls. */
const holdMs = 10_000;

export interface StandIn {
  readonly url: string;
  readonly caPem: string;
  /** Waits for `action` if it has started, and throws its error. */
  hasRunAction(): Promise<boolean>;
  close(): void;
}

/** Runs `action` when the client reports that the record is ready. The challenge is pending until `action` ends. */
export async function startStandIn(
  pki: Pki,
  domain: string,
  token: string,
  action: () => Promise<void>,
): Promise<StandIn> {
  const ca = await pki.createCa("Stand-in for lego", 1);
  const pair = await pki.issue(ca, {
    commonName: "lego",
    ipAddresses: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  const server = createServer({ cert: pair.certificatePem, key: pair.privateKeyPem });
  await once(server.listen(0, "127.0.0.1"), "listening");
  // Safe cast: the server listens on a TCP port.
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const identifier = { type: "dns", value: domain };
  let running: Promise<void> | undefined;
  let status = "pending";
  const bodyOf = (path: string): object | undefined => {
    const challenge = { type: "dns-01", url: `${url}/challenge`, token, status };
    return {
      "/directory": { newNonce: `${url}/nonce`, newAccount: `${url}/account`, newOrder: `${url}/order` },
      "/nonce": {},
      "/account": { status: "valid" },
      "/order": { status, identifiers: [identifier], authorizations: [`${url}/authz`], finalize: `${url}/finalize` },
      "/authz": { status, identifier, challenges: [challenge] },
      "/challenge": challenge,
    }[path];
  };
  server.on("request", async (request, response) => {
    const path = request.url ?? "";
    request.resume();
    if (path === "/challenge")
      running ??= action().finally(() => {
        status = "valid";
      });
    if (running !== undefined) await Promise.race([running.catch(() => {}), delay(holdMs, undefined, { ref: false })]);
    const body = bodyOf(path);
    response.writeHead(body === undefined ? 403 : 200, {
      "content-type": "application/json",
      "replay-nonce": "unchecked",
      location: `${url}${path}`,
      link: `<${url}/authz>;rel="up"`,
    });
    response.end(JSON.stringify(body ?? { type: "urn:ietf:params:acme:error:unauthorized", status: 403 }));
  });
  return {
    url,
    caPem: ca.certificatePem,
    hasRunAction: async () => (await running?.then(() => true)) ?? false,
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}
