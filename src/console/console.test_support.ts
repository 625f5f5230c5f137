import { createHash, generateKeyPairSync, randomBytes, sign } from "node:crypto";
import { isoCBOR } from "@simplewebauthn/server/helpers";
import { Client } from "../client/client.ts";
import { Accounts } from "../cluster/access/accounts.ts";
import { VirtualClock } from "../sim/clock.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { SeededRandom } from "../sim/random.ts";
import { silentLog } from "../store/log.test_support.ts";
import { EndedSessions } from "./ended_sessions.ts";

/** The options of `withConsole` that all servers of one cluster share. */
export function clusterOptions(caKeyPem = "key") {
  const effects = { clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog };
  const client = new Client(new FakeApi(effects.clock, effects.random));
  const shared = {
    ...effects,
    client,
    accounts: new Accounts({ ...effects, client }),
    signal: new AbortController().signal,
  };
  return { ...shared, caKeyPem, endedSessions: new EndedSessions(shared) };
}

const sha256 = (data: string | Uint8Array) => createHash("sha256").update(data).digest();
const encode = (data: string | Uint8Array) => Buffer.from(data).toString("base64url");

/** What a browser and its authenticator put into an answer. */
export interface Ceremony {
  readonly challenge: string;
  readonly origin: string;
  /** The default is the origin's host name. */
  readonly rpId?: string;
  readonly isUserVerified?: boolean;
}

/** A passkey in software. Like one that syncs, it has no signature counter. */
export class TestPasskey {
  readonly id = encode(randomBytes(16));
  readonly #keys = generateKeyPairSync("ec", { namedCurve: "P-256" });

  create(ceremony: Ceremony) {
    const { x = "", y = "" } = this.#keys.publicKey.export({ format: "jwk" });
    const bytes = (text: string) => new Uint8Array(Buffer.from(text, "base64url"));
    // COSE (RFC 9053): an EC2 key for ES256 on P-256.
    const key = new Map<number, number | Uint8Array>()
      .set(1, 2)
      .set(3, -7)
      .set(-1, 1)
      .set(-2, bytes(x))
      .set(-3, bytes(y));
    const credential = Buffer.concat([Buffer.alloc(16), Buffer.of(0, 16), bytes(this.id), isoCBOR.encode(key)]);
    const authData = new Uint8Array(Buffer.concat([authenticatorData(ceremony, 0x40), credential]));
    const attestation = new Map<string, string | Uint8Array | Map<string, string>>()
      .set("fmt", "none")
      .set("attStmt", new Map())
      .set("authData", authData);
    return this.#answer(clientData("create", ceremony), { attestationObject: encode(isoCBOR.encode(attestation)) });
  }

  get(ceremony: Ceremony, accountId: string) {
    const data = authenticatorData(ceremony);
    const client = clientData("get", ceremony);
    const signature = encode(sign("sha256", Buffer.concat([data, sha256(client)]), this.#keys.privateKey));
    return this.#answer(client, { authenticatorData: encode(data), signature, userHandle: encode(accountId) });
  }

  #answer(client: string, fields: Record<string, string>) {
    return { id: this.id, rawId: this.id, type: "public-key", response: { clientDataJSON: encode(client), ...fields } };
  }
}

const clientData = (type: string, { challenge, origin }: Ceremony) =>
  JSON.stringify({ type: `webauthn.${type}`, challenge, origin });

function authenticatorData({ origin, rpId = new URL(origin).hostname, isUserVerified = true }: Ceremony, flags = 0) {
  return Buffer.concat([sha256(rpId), Buffer.of(flags | (isUserVerified ? 0x05 : 0x01)), Buffer.alloc(4)]);
}
