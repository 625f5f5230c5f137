import { TokenRequest, type TokenRequestStatus } from "../kinds/authentication/token_request.ts";
import type { Scale } from "../kinds/autoscaling/scale.ts";
import { serviceAccountKind } from "../kinds/core/service_account.ts";
import type { Kind, KubeObject, Observed } from "../kinds/kind.ts";
import { checkMessage } from "../kinds/machinery/check.ts";
import type { DeleteOptions } from "../kinds/meta/meta.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { asAnyObserved } from "./object.ts";
import type { PatchType, Transport } from "./transport.ts";

/** `namespace` is absent for cluster-scoped kinds. */
export interface ObjectName {
  readonly namespace?: string | undefined;
  readonly name: string;
}

export interface SelectOptions {
  /** The namespace to search (default: all namespaces). */
  readonly namespace?: string | undefined;
  readonly labelSelector?: string | undefined;
  readonly fieldSelector?: string | undefined;
}

export interface ListOptions extends SelectOptions {
  readonly limit?: number | undefined;
  readonly continue?: string | undefined;
  readonly resourceVersion?: string | undefined;
  readonly resourceVersionMatch?: "Exact" | "NotOlderThan" | undefined;
}

export interface WatchOptions extends SelectOptions {
  readonly resourceVersion?: string | undefined;
  readonly allowWatchBookmarks?: boolean | undefined;
  readonly sendInitialEvents?: boolean | undefined;
  readonly timeoutSeconds?: number | undefined;
}

export interface ListResult<T extends KubeObject> {
  readonly items: readonly Observed<T>[];
  readonly resourceVersion: string;
  /** The token for the next page. Absent on the last page. */
  readonly continue?: string;
}

export type WatchEvent<T extends KubeObject> =
  | { readonly type: "ADDED" | "MODIFIED" | "DELETED"; readonly object: Observed<T> }
  | { readonly type: "BOOKMARK"; readonly resourceVersion: string; readonly initialEventsEnd: boolean };

const initialEventsEndAnnotation = "k8s.io/initial-events-end";

/**
 * The typed API client.
 * - Every method throws a StatusError or a connection error on failure.
 * - Returned objects may be shared, so do not modify them. Use `mutableCopy()` to get a copy.
 * - The client takes ownership of the objects and patches that are passed to it.
 * - Writes send the object's resourceVersion, and fail with 409 Conflict if it is stale.
 *
 * The transport supplies the caller's identity. For components that run only on the leader, it also attaches the
 * leadership term, so that a former leader's writes are rejected. To intercept writes, wrap the transport: every
 * request goes through it.
 */
export class Client {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  async get<T extends KubeObject>(kind: Kind<T>, name: ObjectName): Promise<Observed<T>> {
    return asObserved<T>(await this.#transport.send({ verb: "get", resource: kind, ...scopedName(kind, name) }));
  }

  async list<T extends KubeObject>(kind: Kind<T>, options: ListOptions = {}): Promise<ListResult<T>> {
    const { namespace, ...parameters } = options;
    const result = await this.#transport.send({
      verb: "list",
      resource: kind,
      namespace,
      query: query({ ...parameters }),
    });
    // Safe cast: the server responds with the kind's list type, validated against its schema.
    const list = result as {
      readonly items?: readonly Observed<T>[] | null;
      readonly metadata?: { readonly resourceVersion?: string; readonly continue?: string };
    };
    const continueToken = list.metadata?.continue;
    return {
      items: (list.items ?? []).map((item) => withTypeMeta(kind, item)),
      resourceVersion: list.metadata?.resourceVersion ?? "",
      ...(continueToken ? { continue: continueToken } : {}),
    };
  }

  /** Fetches all pages of a list, `pageSize` objects at a time. Fails with 410 if the continue token expires. */
  async listAll<T extends KubeObject>(
    kind: Kind<T>,
    options: SelectOptions = {},
    pageSize = 500,
  ): Promise<ListResult<T>> {
    const items: Observed<T>[] = [];
    let page: ListResult<T> = await this.list(kind, { ...options, limit: pageSize });
    items.push(...page.items);
    while (page.continue !== undefined) {
      page = await this.list(kind, { ...options, limit: pageSize, continue: page.continue });
      items.push(...page.items);
    }
    return { items, resourceVersion: page.resourceVersion };
  }

  /**
   * Creates the object in the namespace given in its metadata. Set `restored` if the object comes from a backup, so
   * that the server relaxes validation.
   */
  async create<T extends KubeObject>(
    kind: Kind<T>,
    object: NoInfer<T>,
    options?: { readonly restored: true },
  ): Promise<Observed<T>> {
    const namespace = kind.namespaced ? object.metadata?.namespace : undefined;
    const body = { ...object, apiVersion: kind.apiVersion, kind: kind.kind };
    return asObserved<T>(
      await this.#transport.send({
        verb: "create",
        resource: kind,
        namespace,
        body,
        ...(options && { query: query(options) }),
      }),
    );
  }

  update<T extends KubeObject>(kind: Kind<T>, object: NoInfer<T>): Promise<Observed<T>> {
    return this.#put(kind, object, undefined);
  }

  /** Updates only the status. */
  updateStatus<T extends KubeObject>(kind: Kind<T>, object: NoInfer<T>): Promise<Observed<T>> {
    return this.#put(kind, object, "status");
  }

  /** Sends a PUT to a subresource whose body is the object itself, such as a namespace's `finalize`. */
  updateSubresource<T extends KubeObject>(
    kind: Kind<T>,
    subresource: string,
    object: NoInfer<T>,
  ): Promise<Observed<T>> {
    return this.#put(kind, object, subresource);
  }

  async #put<T extends KubeObject>(kind: Kind<T>, object: T, subresource: string | undefined): Promise<Observed<T>> {
    const name = object.metadata?.name ?? "";
    const body = { ...object, apiVersion: kind.apiVersion, kind: kind.kind };
    const objectName = scopedName(kind, { namespace: object.metadata?.namespace, name });
    return asObserved<T>(
      await this.#transport.send({ verb: "update", resource: kind, ...objectName, subresource, body }),
    );
  }

  async patch<T extends KubeObject>(
    kind: Kind<T>,
    name: ObjectName,
    patchType: PatchType,
    body: unknown,
    options: { readonly subresource?: string; readonly query?: Readonly<Record<string, string>> } = {},
  ): Promise<Observed<T>> {
    return asObserved<T>(
      await this.#transport.send({
        verb: "patch",
        resource: kind,
        ...scopedName(kind, name),
        subresource: options.subresource,
        query: options.query,
        patchType,
        body,
      }),
    );
  }

  /** Requests the deletion of an object. An object with finalizers or a grace period still exists when this returns. */
  async delete<T extends KubeObject>(
    kind: Kind<T>,
    name: ObjectName,
    options: DeepReadonly<DeleteOptions> = {},
  ): Promise<void> {
    const body = { apiVersion: "v1", kind: "DeleteOptions", ...options };
    await this.#transport.send({ verb: "delete", resource: kind, ...scopedName(kind, name), body });
  }

  async deleteCollection<T extends KubeObject>(
    kind: Kind<T>,
    select: SelectOptions,
    options: DeepReadonly<DeleteOptions> = {},
  ): Promise<void> {
    const { namespace, ...parameters } = select;
    const body = { apiVersion: "v1", kind: "DeleteOptions", ...options };
    await this.#transport.send({
      verb: "deletecollection",
      resource: kind,
      namespace,
      query: query({ ...parameters }),
      body,
    });
  }

  /**
   * Yields watch events until the server closes the watch or `signal` is aborted. Throws StatusError 410 if the
   * resourceVersion is too old, in which case the caller must list again.
   */
  async *watch<T extends KubeObject>(
    kind: Kind<T>,
    options: WatchOptions,
    signal: AbortSignal,
  ): AsyncGenerator<WatchEvent<T>, void, undefined> {
    const { namespace, ...parameters } = options;
    const call = { resource: kind, namespace, query: query({ ...parameters }) };
    for await (const event of this.#transport.watch(call, signal)) {
      // Safe cast: watch events contain objects of the watched kind. A BOOKMARK contains only metadata.
      const object = event.object as Observed<T>;
      if (event.type === "BOOKMARK") {
        yield {
          type: "BOOKMARK",
          resourceVersion: asAnyObserved<T>(object).metadata.resourceVersion,
          initialEventsEnd: asAnyObserved<T>(object).metadata.annotations?.[initialEventsEndAnnotation] === "true",
        };
      } else yield { type: event.type, object };
    }
  }

  /** Binds a pod to a node. Fails with 409 if the pod is already bound. */
  async bind(
    pod: { readonly namespace: string; readonly name: string; readonly uid: string },
    nodeName: string,
  ): Promise<void> {
    await this.#transport.send({
      verb: "create",
      resource: { group: "", version: "v1", plural: "pods" },
      namespace: pod.namespace,
      name: pod.name,
      subresource: "binding",
      body: {
        apiVersion: "v1",
        kind: "Binding",
        metadata: { namespace: pod.namespace, name: pod.name, uid: pod.uid },
        target: { apiVersion: "v1", kind: "Node", name: nodeName },
      },
    });
  }

  /**
   * Requests a ServiceAccount token with the audiences, lifetime and bound object given in `spec`. The result includes
   * the token's `expirationTimestamp`.
   */
  async requestToken(account: ObjectName, spec: TokenRequest["spec"]): Promise<TokenRequestStatus> {
    const response = await this.#transport.send({
      verb: "create",
      resource: serviceAccountKind,
      ...scopedName(serviceAccountKind, account),
      subresource: "token",
      body: { apiVersion: "authentication.k8s.io/v1", kind: "TokenRequest", spec },
    });
    const { status } = checkMessage(TokenRequest, response).object;
    if (status === undefined) throw new Error("the API server's response to a TokenRequest has no token");
    return status;
  }

  async getScale<T extends KubeObject>(kind: Kind<T>, name: ObjectName): Promise<DeepReadonly<Scale>> {
    // Safe cast: the scale subresource returns a Scale.
    return (await this.#transport.send({
      verb: "get",
      resource: kind,
      ...scopedName(kind, name),
      subresource: "scale",
    })) as DeepReadonly<Scale>;
  }

  /** Sets the desired replica count unconditionally, without a resourceVersion check. */
  async scale<T extends KubeObject>(kind: Kind<T>, name: ObjectName, replicas: number): Promise<void> {
    await this.#transport.send({
      verb: "patch",
      resource: kind,
      ...scopedName(kind, name),
      subresource: "scale",
      patchType: "application/merge-patch+json",
      body: { spec: { replicas } },
    });
  }
}

function scopedName(kind: { readonly namespaced: boolean }, { namespace, name }: ObjectName): ObjectName {
  return kind.namespaced ? { namespace, name } : { name };
}

/**
 * Types a response as an object of kind T. Safe cast: the server returns an object of the requested kind, validated
 * against its schema.
 */
function asObserved<T extends KubeObject>(object: unknown): Observed<T> {
  return object as Observed<T>;
}

/** Adds apiVersion and kind, which list items may omit. */
function withTypeMeta<T extends KubeObject>(kind: Kind<T>, item: Observed<T>): Observed<T> {
  const { apiVersion, kind: kindName } = asAnyObserved<T>(item);
  if (apiVersion && kindName) return item;
  return { ...item, apiVersion: kind.apiVersion, kind: kind.kind };
}

function query(options: Readonly<Record<string, string | number | boolean | undefined>>): Record<string, string> {
  const parameters: Record<string, string> = {};
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && value !== "") parameters[name] = String(value);
  }
  return parameters;
}
