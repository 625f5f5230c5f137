import { createHash, timingSafeEqual } from "node:crypto";
import {
  bootstrapTokenName,
  bootstrapTokenNamespace,
  bootstrapTokenType,
} from "../../additions/wherry_api/cluster/bootstrap_token.ts";
import type { Clock } from "../../env/clock.ts";
import { isRecord } from "../../lib/record.ts";
import { ownField } from "../registry/object.ts";
import { InvalidToken, type TokenVerifier, type VerifiedToken } from "./bearer_tokens.ts";
import type { ObjectReader } from "./object_reader.ts";

const tokenText = /^([a-z0-9]{6})\.([a-z0-9]{16})$/;
const bootstrappers = "system:bootstrappers";
const groupName = /^system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]$/;

/**
 * Verifies bootstrap tokens, such as kubeadm's "abcdef.0123456789abcdef". Each token is stored in kube-system, in a
 * Secret of type bootstrap.kubernetes.io/token that sets usage-bootstrap-authentication to "true". New nodes use these
 * tokens to request a certificate.
 */
export class BootstrapTokens implements TokenVerifier {
  readonly #objects: ObjectReader;
  readonly #clock: Clock;

  constructor(objects: ObjectReader, clock: Clock) {
    this.#objects = objects;
    this.#clock = clock;
  }

  async verify(token: string): Promise<VerifiedToken | undefined> {
    const [, id, secret] = tokenText.exec(token) ?? [];
    if (id === undefined || secret === undefined) return undefined;
    const stored = await this.#objects.get("secrets", bootstrapTokenNamespace, bootstrapTokenName(id));
    const text = (key: string) => {
      const value = isRecord(stored?.data) ? ownField(stored.data, key) : undefined;
      return typeof value === "string" ? atob(value) : "";
    };
    const hash = (value: string) => createHash("sha256").update(value).digest();
    const isValid =
      timingSafeEqual(hash(text("token-secret")), hash(secret)) &&
      text("token-id") === id &&
      stored?.type === bootstrapTokenType &&
      stored.metadata.deletionTimestamp === undefined;
    if (!isValid) throw new InvalidToken("unknown bootstrap token");
    const expiration = text("expiration");
    if (expiration !== "" && !(Date.parse(expiration) > this.#clock.now()))
      throw new InvalidToken("the bootstrap token has expired");
    if (text("usage-bootstrap-authentication") !== "true")
      throw new InvalidToken("the bootstrap token is not enabled for authentication");
    const extraGroups = text("auth-extra-groups")
      .split(",")
      .filter((group) => groupName.test(group));
    return { identity: { name: `system:bootstrap:${id}`, groups: [bootstrappers, ...extraGroups] } };
  }
}
