/**
 * Serves the Secrets of Ingresses and Gateways to agents, filtered to the data that the routes use. Agents request
 * these Secrets at the standard API paths, but are not authorized to read them in full. This handler therefore
 * intercepts the requests before they reach the API.
 */
import { jsonResponse, streamResponse } from "../../api/http/respond.ts";
import { pullStream } from "../../api/http/streams/pull_stream.ts";
import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { podReferences } from "../../kinds/core/pod/references.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { RouteReferences } from "./route_references.ts";

export interface RouteSecretsOptions {
  /** A client with administrator rights. */
  readonly client: Client;
  readonly clock: Clock;
  /** Returns the index of the objects that routes refer to, or undefined while no agent serves Ingresses. */
  references(): RouteReferences | undefined;
  servesIngress(agent: string): boolean;
  /** Whether a pod on the agent uses the Secret, according to a cache. If so, the agent may read the whole Secret. */
  isUsedByCachedPod(agent: string, namespace: string, name: string): boolean;
}

interface Target {
  readonly agent: string;
  readonly namespace: string;
  readonly name: string;
}

const typeMeta = { apiVersion: "v1", kind: "Secret" };
/** How long to wait after a change, so that a burst of changes recomputes the routes only once. */
const coalesceMs = 100;

export class RouteSecrets {
  readonly #options: RouteSecretsOptions;

  constructor(options: RouteSecretsOptions) {
    this.#options = options;
  }

  /**
   * Serves an agent's read of a Secret that a route uses. Returns undefined for other requests, which the API handles.
   */
  async serve(agent: string, method: string, { pathname, searchParams }: URL): Promise<Response | undefined> {
    const [, namespace, nameInPath] = /^\/api\/v1\/namespaces\/([^/]+)\/secrets(?:\/([^/]+))?$/.exec(pathname) ?? [];
    if (method !== "GET" || namespace === undefined) return undefined;
    const name = nameInPath ?? /^metadata\.name=([^,]+)$/.exec(searchParams.get("fieldSelector") ?? "")?.[1] ?? "";
    const target = { agent, namespace, name };
    if (!this.#isNeededForRoutes(target)) return undefined;
    if (nameInPath === undefined && /^(true|1)$/.test(searchParams.get("watch") ?? "")) return this.#watch(target);
    if (nameInPath !== undefined && (await this.#isUsedByPod(target))) return undefined;
    const secret = await this.#read(target);
    if (nameInPath === undefined) {
      const metadata = { resourceVersion: secret?.metadata.resourceVersion ?? "0" };
      return jsonResponse(200, { ...typeMeta, kind: "SecretList", metadata, items: secret ? [secret] : [] });
    }
    if (secret === undefined) throw new StatusError(404, "NotFound", `secrets "${name}" not found`, {});
    return jsonResponse(200, secret);
  }

  #isNeededForRoutes({ agent, namespace, name }: Target): boolean {
    const { servesIngress, references } = this.#options;
    return servesIngress(agent) && references()?.has("secrets", namespace, name) === true;
  }

  /**
   * Whether a pod on the agent uses the Secret, in which case the agent needs the unfiltered Secret. If the cache has
   * no such pod, the pods are listed from the API, because a new pod may not be cached yet and must not start with a
   * filtered Secret.
   */
  async #isUsedByPod({ agent, namespace, name }: Target): Promise<boolean> {
    const { client, isUsedByCachedPod } = this.#options;
    if (isUsedByCachedPod(agent, namespace, name)) return true;
    const { items } = await client.listAll(podKind, { namespace, fieldSelector: `spec.nodeName=${agent}` });
    return items.some(({ metadata, spec }) => podReferences(spec, metadata.name).secrets.has(name));
  }

  async #read({ agent, namespace, name }: Target) {
    const { references, isUsedByCachedPod } = this.#options;
    const usedSecret = await references()?.usedSecret(namespace, name);
    if (usedSecret === undefined) return undefined;
    const { secret, data } = usedSecret;
    if (isUsedByCachedPod(agent, namespace, name)) return { ...secret, ...typeMeta };
    // Omit the annotations: they can contain a copy of the data, such as the one that `kubectl apply` writes.
    const { uid, resourceVersion, creationTimestamp } = secret.metadata;
    return {
      ...typeMeta,
      metadata: { namespace, name, uid, resourceVersion, creationTimestamp },
      type: secret.type,
      data,
    };
  }

  /**
   * Serves a watch of one Secret. Always sends the current state first, and then each change. The requested
   * resourceVersion is ignored, because a route change can alter the filtered data without changing the Secret's
   * version. The watch ends when no route refers to the Secret.
   */
  #watch(target: Target): Response {
    const { references, clock } = this.#options;
    const ended = new AbortController();
    let changed = Promise.withResolvers<void>();
    const unsubscribe = references()?.onChange(() => changed.resolve());
    const deletedSecret = {
      ...typeMeta,
      metadata: { namespace: target.namespace, name: target.name, resourceVersion: "0" },
    };
    let lastSentLine = "";
    const next = async (): Promise<IteratorResult<string>> => {
      while (!ended.signal.aborted && this.#isNeededForRoutes(target)) {
        changed = Promise.withResolvers();
        const secret = await this.#read(target);
        const line = JSON.stringify({ type: secret ? "MODIFIED" : "DELETED", object: secret ?? deletedSecret });
        if (line !== lastSentLine) {
          lastSentLine = line;
          return { value: line };
        }
        await changed.promise;
        await sleep(clock, coalesceMs, ended.signal);
      }
      return { done: true, value: undefined };
    };
    const release = () => {
      unsubscribe?.();
      ended.abort();
      changed.resolve();
    };
    return streamResponse(pullStream({ source: { next }, encode: (line) => Buffer.from(`${line}\n`), release }));
  }
}
