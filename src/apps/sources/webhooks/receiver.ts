/**
 * Receives push webhooks for Git sources, on any server. A verified delivery is recorded in the source's Secret. The
 * leader watches that Secret, and then polls the repository. Responses reveal nothing about the cluster, because the
 * sender has no cluster credentials.
 */
import { rfc3339 } from "../../../env/clock.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { TokenBucket } from "../../../lib/token_bucket.ts";
import type { SourceContext } from "../definition/context.ts";
import { secretOfSource } from "../definition/source_secrets.ts";
import { encodeValue, parseStoredSource, type StoredSource } from "../definition/stored_source.ts";
import { updateSource } from "../definition/update_source.ts";
import type { Provider } from "../definition/webhook.ts";
import { BodyReader } from "./body_reader.ts";
import { readEvent, reasonToIgnore } from "./event.ts";
import { createVerifier } from "./signature.ts";
import { sourceOfPath } from "./webhook_path.ts";

type ReceiverContext = Pick<SourceContext, "client" | "clock" | "signingKey">;

interface AuthenticDelivery {
  readonly provider: Provider;
  /** Identifies the delivery, so that duplicates can be detected. */
  readonly fingerprint: string;
  /** Why the delivery should not trigger a poll of the repository. Undefined if it should. */
  readonly ignoreReason: string | undefined;
}

/**
 * Rate-limits and serializes the writes to one source. Ignored events have their own rate limit, so that they cannot
 * crowd out pushes.
 */
interface WriteQueue {
  readonly pushLimiter: TokenBucket;
  readonly ignoredEventLimiter: TokenBucket;
  lastWrite: Promise<unknown>;
}

const maxFingerprints = 100;
const maxQueues = 1000;
const storeTimeoutMs = 8000;

const respond = (status: number, message: string, headers: Record<string, string> = {}) =>
  Response.json({ message }, { status, headers: { ...headers, "cache-control": "no-store" } });
const unauthorized = () =>
  respond(
    401,
    "the URL or the secret is wrong, or the webhook is disabled. To see both values, run: wherry source webhook NAME",
  );
// Repeated and ignored deliveries get a 2xx status, because GitLab disables a webhook that keeps failing.
const duplicateResponse = () => respond(200, "ignored, because this delivery was already received");
const unavailable = () =>
  new StatusError(503, "ServiceUnavailable", "the delivery cannot be stored now. The next regular poll finds the push");

export class WebhookReceiver {
  readonly #context: ReceiverContext;
  readonly #bodies: BodyReader;
  readonly #queues = new Map<string, WriteQueue>();

  constructor(context: ReceiverContext) {
    this.#context = context;
    this.#bodies = new BodyReader(context.clock);
  }

  async receive(request: Request): Promise<Response> {
    if (request.method !== "POST") return respond(405, "a webhook must use the method POST", { allow: "POST" });
    const name = sourceOfPath(this.#context.signingKey, new URL(request.url).pathname);
    if (name === undefined) return unauthorized();
    try {
      return await this.#receiveFor(name, request);
    } catch (error) {
      if (error instanceof StatusError) return respond(error.code, error.message);
      throw error;
    }
  }

  async #receiveFor(name: string, request: Request): Promise<Response> {
    const event = readEvent(request.headers);
    const cachedWebhook = await this.#withStoreTimeout(() => this.#readCached(name));
    // Read the body even if there is no webhook, so that the response is the same as for a wrong secret.
    const verifier = createVerifier(event.provider, request.headers, cachedWebhook?.secret ?? "none");
    const body = await this.#bodies.read(request, verifier.update);
    const fingerprint = verifier.finish();
    if (cachedWebhook === undefined || fingerprint === undefined) return unauthorized();
    if (cachedWebhook.fingerprints.includes(fingerprint)) return duplicateResponse();
    const ignoreReason = reasonToIgnore(event, body, cachedWebhook.ref, cachedWebhook.previewBranches);
    const queue = this.#queueOf(name);
    if (ignoreReason !== undefined && !queue.ignoredEventLimiter.take()) return respond(200, ignoreReason);
    if (ignoreReason === undefined && !queue.pushLimiter.take())
      return respond(429, "the source receives too many pushes. The next poll finds this one", { "retry-after": "1" });
    const delivery = { provider: event.provider, fingerprint, ignoreReason };
    const pendingResponse = this.#withStoreTimeout(() =>
      queue.lastWrite.then(() => this.#store(name, cachedWebhook.secret, delivery)),
    );
    queue.lastWrite = pendingResponse.catch(() => undefined);
    return pendingResponse;
  }

  /** Reads from this server's cache, so that a forged request causes no traffic between the servers. */
  async #readCached(sourceName: string) {
    const { namespace, name } = secretOfSource(sourceName);
    const selection = { namespace, fieldSelector: `metadata.name=${name}`, resourceVersion: "0" };
    const [secret] = (await this.#context.client.list(secretKind, selection)).items;
    const source = secret && parseStoredSource(secret);
    return (
      source?.webhook && {
        ...source.webhook,
        ref: source.definition.spec.ref,
        previewBranches: source.previews?.branches,
      }
    );
  }

  async #store(name: string, secret: string, delivery: AuthenticDelivery): Promise<Response> {
    const { client, clock } = this.#context;
    const { provider, fingerprint } = delivery;
    const read = async (): Promise<StoredSource> => {
      const source = parseStoredSource(await client.get(secretKind, secretOfSource(name)));
      if (source === undefined) throw unavailable();
      return source;
    };
    let response = unauthorized();
    await updateSource(client, read, ({ webhook, pausedBy }) => {
      // Check the secret and the fingerprint again, because the cache may be out of date.
      if (webhook?.secret !== secret || webhook.fingerprints.includes(fingerprint)) {
        response = webhook?.secret === secret ? duplicateResponse() : unauthorized();
        return {};
      }
      const ignoreReason =
        delivery.ignoreReason ?? (pausedBy === undefined ? undefined : "ignored, because the source is paused");
      const result = ignoreReason ?? "push accepted";
      response = respond(ignoreReason === undefined ? 202 : 200, result);
      return {
        webhook: encodeValue({
          secret,
          pushCount: webhook.pushCount + (ignoreReason === undefined ? 1 : 0),
          fingerprints: [fingerprint, ...webhook.fingerprints].slice(0, maxFingerprints),
          lastDelivery: { at: rfc3339(clock.now()), provider, result },
        }),
      };
    });
    return response;
  }

  /**
   * Runs a store operation with a timeout. Any error becomes a generic 503, because the original message may reveal
   * server names.
   */
  #withStoreTimeout<T>(operation: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const fail = () => reject(unavailable());
      const timer = this.#context.clock.schedule(storeTimeoutMs, fail);
      void operation()
        .then(resolve, fail)
        .finally(() => timer.cancel());
    });
  }

  #queueOf(name: string): WriteQueue {
    // Clear the map to bound its size. A cluster has far fewer sources than `maxQueues`, so if the map is full, most of
    // its entries belong to deleted sources.
    if (this.#queues.size >= maxQueues) this.#queues.clear();
    const bucket = () => new TokenBucket(30, 1, () => this.#context.clock.monotonicMs());
    const queue = this.#queues.get(name) ?? {
      pushLimiter: bucket(),
      ignoredEventLimiter: bucket(),
      lastWrite: Promise.resolve(),
    };
    this.#queues.set(name, queue);
    return queue;
  }
}
