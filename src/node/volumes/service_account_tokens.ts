/** Fetches a pod's projected service account tokens, and renews them while the pod runs. */
import { describeError } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { EnvironmentSources, TokenProjection } from "../container/environment.ts";
import type { PodContext } from "../pod/worker_context.ts";
import type { AnyVolume } from "./pod_volumes.ts";

/** A token is renewed after this fraction of its lifetime, as in the Kubernetes kubelet. */
const renewAfter = 0.8;
const maxRenewalMs = 24 * 3_600_000;
const retryMs = 30_000;
const defaultSeconds = 3600;

export function tokenProjections(volumes: readonly AnyVolume[]): TokenProjection[] {
  return volumes.flatMap(
    ({ projected }) => projected?.sources?.flatMap((source) => source.serviceAccountToken ?? []) ?? [],
  );
}

const keyOf = ({ audience = "", expirationSeconds = defaultSeconds }: TokenProjection) =>
  `${expirationSeconds} ${audience}`;

export class PodTokens {
  readonly #podContext: PodContext;
  /** The last tokens, or undefined if none were fetched since the kubelet started. */
  #last: EnvironmentSources["token"] | undefined;
  /** When the tokens must be renewed, on the monotonic clock. */
  #dueMs = 0;

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
  }

  /** Fetches new tokens for all of the pod's volumes. Throws StatusError if a request fails. */
  async fetch(pod: Observed<Pod>): Promise<EnvironmentSources["token"]> {
    const { client, clock } = this.#podContext.context;
    const { namespace, name, uid } = this.#podContext.identity;
    const wanted = new Map(tokenProjections(pod.spec.volumes ?? []).map((each) => [keyOf(each), each]));
    const seconds = [...wanted.values()].map(({ expirationSeconds = defaultSeconds }) => expirationSeconds);
    const dueMs =
      clock.monotonicMs() + Math.min(maxRenewalMs, ...seconds.map((each) => Number(each) * 1000 * renewAfter));
    const account = { namespace, name: pod.spec.serviceAccountName || "default" };
    const tokens = new Map<string, string>();
    await Promise.all(
      [...wanted].map(async ([key, { audience, expirationSeconds = defaultSeconds }]) => {
        const { token } = await client.requestToken(account, {
          audiences: audience ? [audience] : [],
          expirationSeconds,
          boundObjectRef: { apiVersion: "v1", kind: "Pod", name, uid },
        });
        tokens.set(key, token);
      }),
    );
    this.#dueMs = dueMs;
    this.#last = (projection) => tokens.get(keyOf(projection)) ?? "";
    return this.#last;
  }

  /** Returns the last tokens, and renews them if they are due. If the renewal fails, the last tokens are still used. */
  async current(pod: Observed<Pod>): Promise<EnvironmentSources["token"]> {
    const now = this.#podContext.context.clock.monotonicMs();
    if (this.#last !== undefined && this.#dueMs > now) return this.#last;
    try {
      return await this.fetch(pod);
    } catch (error) {
      if (this.#last === undefined) throw error;
      this.#dueMs = now + retryMs;
      this.#podContext.log.warn("cannot renew the pod's service account tokens; retrying", {
        error: describeError(error),
      });
      return this.#last;
    }
  }
}
