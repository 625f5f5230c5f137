/** Fetches a pod's projected service account tokens, and renews them while the pod runs. */
import { describeError } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { EnvironmentSources, TokenProjection } from "../container/environment.ts";
import type { PodContext } from "../pod/worker_context.ts";
import type { AnyVolume } from "./pod_volumes.ts";

/** A token is renewed after this fraction of its lifetime, as in the Kubernetes kubelet. */
const renewalFraction = 0.8;
const maxRenewalIntervalMs = 24 * 3_600_000;
const retryMs = 30_000;
const defaultExpirationSeconds = 3600;

export function tokenProjections(volumes: readonly AnyVolume[]): TokenProjection[] {
  return volumes.flatMap(
    ({ projected }) => projected?.sources?.flatMap((source) => source.serviceAccountToken ?? []) ?? [],
  );
}

const keyOf = ({ audience = "", expirationSeconds = defaultExpirationSeconds }: TokenProjection) =>
  `${expirationSeconds} ${audience}`;

export class PodTokens {
  readonly #podContext: PodContext;
  /** Looks up the most recently fetched token for a projection. Undefined until the first fetch. */
  #lookUpCachedToken: EnvironmentSources["token"] | undefined;
  /** When the tokens must be renewed, on the monotonic clock. */
  #renewAtMs = 0;

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
  }

  /** Fetches new tokens for all of the pod's volumes. Throws StatusError if a request fails. */
  async fetch(pod: Observed<Pod>): Promise<EnvironmentSources["token"]> {
    const { client, clock } = this.#podContext.context;
    const { namespace, name, uid } = this.#podContext.identity;
    const projectionsByKey = new Map(tokenProjections(pod.spec.volumes ?? []).map((each) => [keyOf(each), each]));
    const lifetimesSeconds = [...projectionsByKey.values()].map(
      ({ expirationSeconds = defaultExpirationSeconds }) => expirationSeconds,
    );
    const renewAtMs =
      clock.monotonicMs() +
      Math.min(maxRenewalIntervalMs, ...lifetimesSeconds.map((each) => Number(each) * 1000 * renewalFraction));
    const account = { namespace, name: pod.spec.serviceAccountName || "default" };
    const tokens = new Map<string, string>();
    await Promise.all(
      [...projectionsByKey].map(async ([key, { audience, expirationSeconds = defaultExpirationSeconds }]) => {
        const { token } = await client.requestToken(account, {
          audiences: audience ? [audience] : [],
          expirationSeconds,
          boundObjectRef: { apiVersion: "v1", kind: "Pod", name, uid },
        });
        tokens.set(key, token);
      }),
    );
    this.#renewAtMs = renewAtMs;
    this.#lookUpCachedToken = (projection) => tokens.get(keyOf(projection)) ?? "";
    return this.#lookUpCachedToken;
  }

  /** Returns the cached tokens, after renewing them if they are due. If the renewal fails, returns the old tokens. */
  async current(pod: Observed<Pod>): Promise<EnvironmentSources["token"]> {
    const now = this.#podContext.context.clock.monotonicMs();
    if (this.#lookUpCachedToken !== undefined && this.#renewAtMs > now) return this.#lookUpCachedToken;
    try {
      return await this.fetch(pod);
    } catch (error) {
      if (this.#lookUpCachedToken === undefined) throw error;
      this.#renewAtMs = now + retryMs;
      this.#podContext.log.warn("cannot renew the pod's service account tokens; retrying", {
        error: describeError(error),
      });
      return this.#lookUpCachedToken;
    }
  }
}
