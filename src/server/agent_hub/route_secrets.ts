/**
 * Serves the Secrets of Ingresses and Gateways to agents, reduced to the data that the routes use. It responds at the
 * API's own paths, because that is where the agents of every release read them. The API itself denies these reads.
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
  /** With an administrator's rights. */
  readonly client: Client;
  readonly clock: Clock;
  /** Undefined while no agent serves Ingresses. */
  references(): RouteReferences | undefined;
  servesIngress(agent: string): boolean;
  /** Whether a pod of the agent uses the Secret, so that the agent may read all of it. */
  isForPod(agent: string, namespace: string, name: string): boolean;
}

interface Target {
  readonly agent: string;
  readonly namespace: string;
  readonly name: string;
}

const type = { apiVersion: "v1", kind: "Secret" };
/** Changes within this time recompute the routes only once. */
const coalesceMs = 100;

export class RouteSecrets {
  readonly #options: RouteSecretsOptions;

  constructor(options: RouteSecretsOptions) {
    this.#options = options;
  }

  /** Undefined if the request is for the API to authorize and serve. */
  async serve(agent: string, method: string, { pathname, searchParams }: URL): Promise<Response | undefined> {
    const [, namespace, item] = /^\/api\/v1\/namespaces\/([^/]+)\/secrets(?:\/([^/]+))?$/.exec(pathname) ?? [];
    if (method !== "GET" || namespace === undefined) return undefined;
    const name = item ?? /^metadata\.name=([^,]+)$/.exec(searchParams.get("fieldSelector") ?? "")?.[1] ?? "";
    const target = { agent, namespace, name };
    if (!this.#isAllowed(target)) return undefined;
    if (item === undefined && /^(true|1)$/.test(searchParams.get("watch") ?? "")) return this.#watch(target);
    if (item !== undefined && (await this.#mayBeForKubelet(target))) return undefined;
    const secret = await this.#read(target);
    if (item === undefined) {
      const metadata = { resourceVersion: secret?.metadata.resourceVersion ?? "0" };
      return jsonResponse(200, { ...type, kind: "SecretList", metadata, items: secret ? [secret] : [] });
    }
    if (secret === undefined) throw new StatusError(404, "NotFound", `secrets "${name}" not found`, {});
    return jsonResponse(200, secret);
  }

  #isAllowed({ agent, namespace, name }: Target): boolean {
    const { servesIngress, references } = this.#options;
    return servesIngress(agent) && references()?.has("secrets", namespace, name) === true;
  }

  /** Reads the pods from the store, because a new pod must not start with a reduced Secret while a cache lags. */
  async #mayBeForKubelet({ agent, namespace, name }: Target): Promise<boolean> {
    const { client, isForPod } = this.#options;
    if (isForPod(agent, namespace, name)) return true;
    const { items } = await client.listAll(podKind, { namespace, fieldSelector: `spec.nodeName=${agent}` });
    return items.some(({ metadata, spec }) => podReferences(spec, metadata.name).secrets.has(name));
  }

  async #read({ agent, namespace, name }: Target) {
    const { references, isForPod } = this.#options;
    const used = await references()?.usedSecret(namespace, name);
    if (used === undefined) return undefined;
    const { secret, data } = used;
    if (isForPod(agent, namespace, name)) return { ...secret, ...type };
    // Omit the annotations: they can contain a copy of the data, such as the one that `kubectl apply` writes.
    const { uid, resourceVersion, creationTimestamp } = secret.metadata;
    return { ...type, metadata: { namespace, name, uid, resourceVersion, creationTimestamp }, type: secret.type, data };
  }

  /**
   * Sends the present state and then each change, whatever resourceVersion was requested: the data also changes with
   * the routes, while the Secret's version stays the same. Ends when no route refers to the Secret.
   */
  #watch(target: Target): Response {
    const { references, clock } = this.#options;
    const ended = new AbortController();
    let changed = Promise.withResolvers<void>();
    const unsubscribe = references()?.onChange(() => changed.resolve());
    const absent = { ...type, metadata: { namespace: target.namespace, name: target.name, resourceVersion: "0" } };
    let sent = "";
    const next = async (): Promise<IteratorResult<string>> => {
      while (!ended.signal.aborted && this.#isAllowed(target)) {
        changed = Promise.withResolvers();
        const secret = await this.#read(target);
        const line = JSON.stringify({ type: secret ? "MODIFIED" : "DELETED", object: secret ?? absent });
        if (line !== sent) {
          sent = line;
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
