import { createHash, timingSafeEqual } from "node:crypto";
import type { Clock } from "../../env/clock.ts";
import { isRecord } from "../../lib/record.ts";
import {
  bootstrapTokenName,
  bootstrapTokenNamespace,
  bootstrapTokenType,
} from "../../wherry_api/cluster/bootstrap_token.ts";
import { ownField } from "../registry/object.ts";
import { InvalidToken, type TokenVerifier, type VerifiedToken } from "./bearer_tokens.ts";
import type { ObjectReader } from "./object_reader.ts";

const tokenPattern = /^([a-z0-9]{6})\.([a-z0-9]{16})$/;
const bootstrappersGroup = "system:bootstrappers";
const extraGroupPattern = /^system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]$/;

/**
 * Verifies bootstrap tokens, such as kubeadm's "abcdef.0123456789abcdef". Each token is stored in kube-system, in a
 * Secret of type bootstrap.kubernetes.io/token that sets usage-bootstrap-authentication to "true". New nodes use these
 * tokens to request a certificate.
 */
export class BootstrapTokens implements TokenVerifier {
  readonly #objectReader: ObjectReader;
  readonly #clock: Clock;

  constructor(objectReader: ObjectReader, clock: Clock) {
    this.#objectReader = objectReader;
    this.#clock = clock;
  }

  async verify(token: string): Promise<VerifiedToken | undefined> {
    const [, id, presentedSecret] = tokenPattern.exec(token) ?? [];
    if (id === undefined || presentedSecret === undefined) return undefined;
    const storedSecret = await this.#objectReader.get("secrets", bootstrapTokenNamespace, bootstrapTokenName(id));
    const readField = (key: string) => {
      const value = isRecord(storedSecret?.data) ? ownField(storedSecret.data, key) : undefined;
      return typeof value === "string" ? atob(value) : "";
    };
    const hash = (value: string) => createHash("sha256").update(value).digest();
    const isValid =
      timingSafeEqual(hash(readField("token-secret")), hash(presentedSecret)) &&
      readField("token-id") === id &&
      storedSecret?.type === bootstrapTokenType &&
      storedSecret.metadata.deletionTimestamp === undefined;
    if (!isValid) throw new InvalidToken("unknown bootstrap token");
    const expiration = readField("expiration");
    if (expiration !== "" && !(Date.parse(expiration) > this.#clock.now()))
      throw new InvalidToken("the bootstrap token has expired");
    if (readField("usage-bootstrap-authentication") !== "true")
      throw new InvalidToken("the bootstrap token is not enabled for authentication");
    const extraGroups = readField("auth-extra-groups")
      .split(",")
      .filter((group) => extraGroupPattern.test(group));
    return { identity: { name: `system:bootstrap:${id}`, groups: [bootstrappersGroup, ...extraGroups] } };
  }
}
