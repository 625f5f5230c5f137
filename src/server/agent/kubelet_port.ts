/** Serves an agent's kubelet port. A server decides every request, through a TokenReview and a SubjectAccessReview. */

import type { ResourceAttributes } from "../../api/authorization.ts";
import type { Identity } from "../../api/core.ts";
import { createAuthenticator } from "../../api/http/authentication.ts";
import { createKubeletHandler } from "../../api/http/kubelet_handler.ts";
import type { Client } from "../../client/client.ts";
import { abortAfter, type Clock } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError, type Log } from "../../env/log.ts";
import { tokenReviewKind } from "../../kinds/authentication/token_review.ts";
import { subjectAccessReviewKind } from "../../kinds/authorization/subject_access_review.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { untilAborted } from "../../lib/abort.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { kubeletPortOf, listenWhenFree } from "../node/optional_port.ts";

/** Reviews share the tunnel with the kubelet's own requests, which strangers must not be able to crowd out. */
const maxConcurrentReviews = 16;
const reviewTimeoutMs = 10_000;

export async function serveAgentKubelet(
  { client, caPem, kubelet }: { readonly client: Client; readonly caPem: string; readonly kubelet: KubeletLink },
  config: Config,
  env: Env,
  lifecycle: Lifecycle,
): Promise<void> {
  const reviews = new Reviews(client, env.clock, env.log);
  const handler = createKubeletHandler({
    nodeName: config.nodeName,
    authenticate: createAuthenticator(reviews),
    isAllowed: (attributes) => reviews.isAllowed(attributes),
    kubelet: () => kubelet,
  });
  // Self-signed, because a certificate from the cluster CA would let an agent pose as a server.
  const tls = async () => ({ ...(await env.pki.createPeerIdentity(config.nodeName)), clientCaPem: caPem });
  await listenWhenFree({ ...kubeletPortOf(config), tls, handler }, env, lifecycle);
}

/** Caches nothing, so that a revocation takes effect as soon as on a server. Throws StatusError 429 or 503. */
class Reviews {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #log: Log;
  #inFlight = 0;

  constructor(client: Client, clock: Clock, log: Log) {
    this.#client = client;
    this.#clock = clock;
    this.#log = log;
  }

  async identityOf(token: string): Promise<Identity | undefined> {
    const { status } = await this.#ask(() => this.#client.create(tokenReviewKind, { metadata: {}, spec: { token } }));
    const { username: name, groups = [], uid, extra } = status.user ?? {};
    return status.authenticated && name ? { name, groups, ...(uid && { uid }), ...(extra && { extra }) } : undefined;
  }

  async isAllowed({ identity, verb, resource, subresource, name }: ResourceAttributes): Promise<boolean> {
    const { name: user, groups, uid, extra } = mutableCopy(identity);
    const spec = { user, groups, uid, extra, resourceAttributes: { verb, resource, subresource, name } };
    return (await this.#ask(() => this.#client.create(subjectAccessReviewKind, { metadata: {}, spec }))).status.allowed;
  }

  async #ask<T>(send: () => Promise<T>): Promise<T> {
    if (this.#inFlight >= maxConcurrentReviews)
      throw new StatusError(429, "TooManyRequests", "too many requests are waiting for authorization; try again");
    this.#inFlight++;
    const timeout = abortAfter(this.#clock, reviewTimeoutMs);
    const review = send()
      .catch((error: unknown) => void this.#log.debug("cannot review a request", { error: describeError(error) }))
      .finally(() => this.#inFlight--);
    const result = await Promise.race([review, untilAborted(timeout.signal).then(() => undefined)]);
    timeout.cancel();
    if (result !== undefined) return result;
    throw new StatusError(503, "ServiceUnavailable", "no server could check the request's credentials; try again");
  }
}
