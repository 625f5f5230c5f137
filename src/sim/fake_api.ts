import { scaleOf } from "../api/registry/subresources/scale.ts";
import type { ApiCall, ResourceRef, Transport, TransportEvent, WatchCall } from "../client/transport.ts";
import { type Clock, rfc3339 } from "../env/clock.ts";
import { nameSuffix, type Random, uuid } from "../env/random.ts";
import { allKinds, fallbackKinds } from "../kinds/all.ts";
import { backendTlsPolicyKind } from "../kinds/gateway/backend_tls_policy.ts";
import { gatewayKind } from "../kinds/gateway/gateway.ts";
import { gatewayClassKind } from "../kinds/gateway/gateway_class.ts";
import { grpcRouteKind } from "../kinds/gateway/grpc_route.ts";
import { httpRouteKind } from "../kinds/gateway/http_route.ts";
import { listenerSetKind } from "../kinds/gateway/listener_set.ts";
import { referenceGrantKind } from "../kinds/gateway/reference_grant.ts";
import { tcpRouteKind, tlsRouteKind, udpRouteKind } from "../kinds/gateway/stream_routes.ts";
import type { AnyKind, Kind, KubeObject, Observed } from "../kinds/kind.ts";
import type { ObjectMeta } from "../kinds/meta/meta.ts";
import { alreadyExists, badRequest, conflict, invalid, notFound, StatusError } from "../kinds/meta/status_error.ts";
import { ingressRouteKind, middlewareKind } from "../kinds/traefik/objects.ts";

/** These kinds are served as if their CRDs were installed. */
const routingKinds: readonly AnyKind[] = [
  gatewayClassKind,
  gatewayKind,
  httpRouteKind,
  grpcRouteKind,
  referenceGrantKind,
  tlsRouteKind,
  tcpRouteKind,
  udpRouteKind,
  listenerSetKind,
  backendTlsPolicyKind,
  ingressRouteKind,
  middlewareKind,
].map((kind: AnyKind) => ({ ...kind, generation: true }));

/** A stored object of any kind. */
interface StoredObject {
  apiVersion: string;
  kind: string;
  metadata: ObjectMeta & { name: string; uid: string; resourceVersion: string; creationTimestamp: string };
  spec?: Record<string, unknown>;
  status?: Record<string, unknown>;
  [field: string]: unknown;
}

interface Change {
  readonly version: number;
  readonly resource: string;
  readonly type: "ADDED" | "MODIFIED" | "DELETED";
  readonly object: StoredObject;
}

/**
 * A small in-memory Kubernetes API for testing clients. It supports create, get, list, update, status, merge patch,
 * delete with finalizers and grace periods, deletecollection, binding and watch. It validates only status updates.
 * Tests that need defaulting, other validation or admission must use the real API.
 */
export class FakeApi implements Transport {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #objects = new Map<string, Map<string, StoredObject>>();
  #history: Change[] = [];
  #compactedVersion = 0;
  #version = 1;
  readonly #waitingWatches = new Set<() => void>();
  /** Incremented by `dropWatches`. Each watch ends when this value changes. */
  #watchEpoch = 0;
  /** A log of every call, formatted as "VERB RESOURCE[/SUBRESOURCE] NAMESPACE/NAME". */
  readonly calls: string[] = [];
  /** Runs before each API call. Throw from this hook to make the call fail. */
  intercept: ((call: ApiCall) => void) | undefined;
  /** Called after each change, before any informer cache has seen it. */
  afterCommit: (() => void) | undefined;

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Injects a fault: closes all watches. */
  dropWatches(): void {
    this.#watchEpoch++;
    this.#wakeWatches();
  }

  /** Injects a fault: discards the history, so that a watch from an old version fails with 410. */
  compact(): void {
    this.#history = [];
    this.#compactedVersion = this.#version;
  }

  async send(call: ApiCall): Promise<unknown> {
    await Promise.resolve();
    const sub = call.subresource === undefined ? "" : `/${call.subresource}`;
    this.calls.push(`${call.verb} ${call.resource.plural}${sub} ${objectKey(call.namespace, call.name)}`);
    this.intercept?.(call);
    switch (call.verb) {
      case "get": {
        const { scale } = kindOf(call.resource);
        const found = this.#find(call);
        // Safe cast: stored objects have the shape that the API returns.
        return call.subresource === "scale" && scale ? scaleOf(scale, found as Parameters<typeof scaleOf>[1]) : found;
      }
      case "list":
        return this.#list(call);
      case "create":
        if (call.subresource === "token") return this.#createToken(call);
        return call.subresource === "binding" ? this.#bind(call) : this.#create(call);
      case "update":
        return this.#update(call, this.#find(call), bodyOf(call));
      case "patch": {
        if (call.patchType === "application/json-patch+json")
          throw badRequest("The fake API supports only merge patches");
        const old = this.#find(call);
        const body =
          call.subresource === "scale" ? { spec: { replicas: replicasIn(call.body) } } : (call.body as JsonObject);
        const merged = mergePatch(old as unknown as JsonObject, body);
        return this.#update(
          { ...call, subresource: call.subresource === "scale" ? undefined : call.subresource },
          old,
          merged as unknown as StoredObject,
        );
      }
      case "delete":
        return this.#delete(call, this.#find(call), call.body);
      case "deletecollection":
        for (const object of this.#select(call)) this.#delete(call, object, call.body);
        return { apiVersion: "v1", kind: "Status", status: "Success" };
    }
  }

  /** Serves a TokenRequest. The token is valid for an hour, regardless of the requested expiration. */
  #createToken({ name, body }: ApiCall): unknown {
    const expirationTimestamp = rfc3339(this.#clock.now() + 3_600_000);
    return { ...(body as JsonObject), status: { token: `token-of-${name}`, expirationTimestamp } };
  }

  async *watch(call: WatchCall, signal: AbortSignal): AsyncIterable<TransportEvent> {
    const epoch = this.#watchEpoch;
    const resource = resourceKey(call.resource);
    let version = Number(call.query?.resourceVersion ?? this.#version);
    while (!signal.aborted && epoch === this.#watchEpoch) {
      if (version < this.#compactedVersion)
        throw new StatusError(410, "Expired", `too old resource version: ${version} (${this.#compactedVersion})`);
      // Versions are consecutive, so a version's index in the history can be computed.
      const first = this.#history[0]?.version ?? 0;
      const newChanges = this.#history.slice(Math.max(0, version - first + 1));
      for (const change of newChanges) {
        version = change.version;
        if (change.resource !== resource || !matchesCall(change.object, call)) continue;
        yield { type: change.type, object: change.object };
        if (signal.aborted) return;
      }
      if (newChanges.length > 0) continue;
      await new Promise<void>((resolve) => {
        const wake = () => {
          this.#waitingWatches.delete(wake);
          signal.removeEventListener("abort", wake);
          resolve();
        };
        this.#waitingWatches.add(wake);
        signal.addEventListener("abort", wake, { once: true });
      });
    }
  }

  /** The stored objects of a kind. */
  stored<T extends KubeObject>(kind: Kind<T>): Observed<T>[] {
    // Safe cast: a kind's table holds only objects of that kind.
    return [...this.#table(kind).values()] as unknown as Observed<T>[];
  }

  #wakeWatches(): void {
    for (const wake of [...this.#waitingWatches]) wake();
  }

  #table(resource: ResourceRef): Map<string, StoredObject> {
    const key = resourceKey(resource);
    let table = this.#objects.get(key);
    if (table === undefined) {
      table = new Map();
      this.#objects.set(key, table);
    }
    return table;
  }

  #find(call: ApiCall): StoredObject {
    const object = this.#table(call.resource).get(objectKey(call.namespace, call.name));
    if (object === undefined) throw notFound(call.resource, call.name ?? "");
    return object;
  }

  #select(call: ApiCall | WatchCall): StoredObject[] {
    const table = this.#table(call.resource);
    return [...table.keys()]
      .sort()
      .flatMap((key) => table.get(key) ?? [])
      .filter((object) => matchesCall(object, call));
  }

  #list(call: ApiCall): unknown {
    return { metadata: { resourceVersion: String(this.#version) }, items: this.#select(call) };
  }

  #create(call: ApiCall): StoredObject {
    const body = bodyOf(call);
    const kind = kindOf(call.resource);
    const name = body.metadata?.name || `${body.metadata?.generateName ?? ""}${nameSuffix(this.#random)}`;
    const key = objectKey(call.namespace, name);
    if (this.#table(call.resource).has(key)) throw alreadyExists(call.resource, name);
    const object: StoredObject = {
      ...structuredClone(body),
      apiVersion: kind.apiVersion,
      kind: kind.kind,
      metadata: {
        ...body.metadata,
        name,
        ...(call.namespace === undefined ? {} : { namespace: call.namespace }),
        uid: uuid(this.#random),
        creationTimestamp: rfc3339(this.#clock.now()),
        ...(kind.generation ? { generation: 1 } : {}),
        resourceVersion: "",
      },
      ...(kind.status ? { spec: body.spec ?? {}, status: body.status ?? {} } : {}),
    };
    return this.#commit(call.resource, "ADDED", object);
  }

  #update(call: ApiCall, old: StoredObject, body: StoredObject): StoredObject {
    const kind = kindOf(call.resource);
    const name = old.metadata.name;
    const { resourceVersion } = body.metadata;
    if (resourceVersion && resourceVersion !== old.metadata.resourceVersion)
      throw conflict(
        call.resource,
        name,
        "the object has been modified; please apply your changes to the latest version and try again",
      );
    if (body.metadata.uid && body.metadata.uid !== old.metadata.uid)
      throw conflict(call.resource, name, `Precondition failed: UID in precondition: ${body.metadata.uid}`);
    const next: StoredObject =
      call.subresource === "status"
        ? { ...old, status: structuredClone(body.status ?? {}) }
        : { ...structuredClone(body), ...(kind.status ? { status: old.status ?? {} } : {}) };
    const { uid, creationTimestamp, deletionTimestamp, deletionGracePeriodSeconds, generation } = old.metadata;
    next.metadata = {
      ...(call.subresource === "status" ? old.metadata : next.metadata),
      name,
      uid,
      creationTimestamp,
      ...(deletionTimestamp ? { deletionTimestamp, deletionGracePeriodSeconds } : {}),
      ...(generation === undefined ? {} : { generation }),
      resourceVersion: old.metadata.resourceVersion,
    };
    if (Bun.deepEquals(next, old)) return old;
    const errors =
      call.subresource === "status" ? (kind.validateStatus?.(next, { old, nowMs: this.#clock.now() }) ?? []) : [];
    if (errors.length > 0) throw invalid(kind, name, errors);
    if (generation !== undefined && !Bun.deepEquals(next.spec, old.spec))
      next.metadata.generation = Number(generation) + 1;
    if (next.metadata.deletionTimestamp && !next.metadata.finalizers?.length && isGracePeriodOver(next))
      return this.#remove(call.resource, next);
    return this.#commit(call.resource, "MODIFIED", next);
  }

  #delete(call: ApiCall, old: StoredObject, options: unknown): StoredObject {
    // Safe cast: Wherry's client sends DeleteOptions.
    const { gracePeriodSeconds, propagationPolicy, preconditions } = (options ?? {}) as {
      readonly gracePeriodSeconds?: number;
      readonly propagationPolicy?: string;
      readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
    };
    if (preconditions?.uid && preconditions.uid !== old.metadata.uid)
      throw conflict(
        call.resource,
        old.metadata.name,
        `Precondition failed: UID in precondition: ${preconditions.uid}`,
      );
    const isScheduledPod = old.kind === "Pod" && old.spec?.nodeName !== undefined;
    const grace = isScheduledPod ? (gracePeriodSeconds ?? Number(old.spec?.terminationGracePeriodSeconds ?? 30)) : 0;
    const finalizers = [...(old.metadata.finalizers ?? [])];
    if (propagationPolicy === "Foreground" && !finalizers.includes("foregroundDeletion"))
      finalizers.push("foregroundDeletion");
    if (propagationPolicy === "Orphan" && !finalizers.includes("orphan")) finalizers.push("orphan");
    if (old.kind === "Namespace" && !finalizers.includes("kubernetes")) finalizers.push("kubernetes");
    if (grace === 0 && finalizers.length === 0) return this.#remove(call.resource, old);
    // A grace period can only be shortened.
    if (old.metadata.deletionTimestamp && grace >= Number(old.metadata.deletionGracePeriodSeconds ?? 0)) return old;
    const next: StoredObject = {
      ...old,
      metadata: {
        ...old.metadata,
        ...(finalizers.length > 0 ? { finalizers } : {}),
        deletionTimestamp: rfc3339(this.#clock.now() + grace * 1000),
        deletionGracePeriodSeconds: grace,
      },
      ...(old.kind === "Namespace" ? { status: { ...old.status, phase: "Terminating" } } : {}),
    };
    return this.#commit(call.resource, "MODIFIED", next);
  }

  #bind(call: ApiCall): unknown {
    const old = this.#find(call);
    if (old.spec?.nodeName)
      throw conflict(
        call.resource,
        old.metadata.name,
        `pod ${old.metadata.name} is already assigned to node "${old.spec.nodeName}"`,
      );
    const body = bodyOf(call) as unknown as { readonly target: { readonly name: string } };
    const conditions = [{ type: "PodScheduled", status: "True", lastTransitionTime: rfc3339(this.#clock.now()) }];
    const spec = { ...old.spec, nodeName: body.target.name };
    this.#commit(call.resource, "MODIFIED", { ...old, spec, status: { ...old.status, conditions } });
    return { apiVersion: "v1", kind: "Status", status: "Success" };
  }

  #commit(resource: ResourceRef, type: "ADDED" | "MODIFIED" | "DELETED", object: StoredObject): StoredObject {
    const version = ++this.#version;
    const stored = freeze({ ...object, metadata: { ...object.metadata, resourceVersion: String(version) } });
    const key = objectKey(stored.metadata.namespace, stored.metadata.name);
    if (type === "DELETED") this.#table(resource).delete(key);
    else this.#table(resource).set(key, stored);
    this.#history.push({ version, resource: resourceKey(resource), type, object: stored });
    this.#wakeWatches();
    this.afterCommit?.();
    return stored;
  }

  #remove(resource: ResourceRef, object: StoredObject): StoredObject {
    return this.#commit(resource, "DELETED", object);
  }
}

type JsonObject = { [key: string]: unknown };

/**
 * Whether the object's deletion grace period is over. Only scheduled pods have a grace period. In this fake, it never
 * times out, and ends only when the pod is deleted again with `gracePeriodSeconds: 0`.
 */
function isGracePeriodOver({ kind, spec, metadata }: StoredObject): boolean {
  return kind !== "Pod" || spec?.nodeName === undefined || metadata.deletionGracePeriodSeconds === 0;
}

function bodyOf(call: ApiCall): StoredObject {
  // Safe cast: Wherry's client sends objects.
  return call.body as StoredObject;
}

function replicasIn(body: unknown): unknown {
  return (body as { readonly spec?: { readonly replicas?: unknown } }).spec?.replicas;
}

function kindOf(resource: ResourceRef): AnyKind {
  const kind = [...allKinds, ...fallbackKinds, ...routingKinds].find(
    (each) => resourceKey(each) === resourceKey(resource),
  );
  if (kind === undefined) throw new StatusError(404, "NotFound", "the server could not find the requested resource");
  return kind;
}

function resourceKey({ group, version, plural }: ResourceRef): string {
  return `${group}/${version}/${plural}`;
}

function objectKey(namespace: string | undefined, name: string | undefined): string {
  return `${namespace ?? ""}/${name ?? ""}`;
}

function matchesCall(object: StoredObject, call: ApiCall | WatchCall): boolean {
  if (call.namespace !== undefined && object.metadata.namespace !== call.namespace) return false;
  for (const term of (call.query?.labelSelector ?? "").split(",")) {
    const [key = "", value] = term.split("=");
    const label = object.metadata.labels?.[key];
    if (key && (value === undefined ? label === undefined : label !== value)) return false;
  }
  for (const term of (call.query?.fieldSelector ?? "").split(",")) {
    const [path, value] = term.split("=");
    if (!path) continue;
    const found = path.split(".").reduce<unknown>((at, key) => (at as JsonObject | undefined)?.[key], object);
    if (String(found ?? "") !== value) return false;
  }
  return true;
}

function mergePatch(target: JsonObject, patch: JsonObject): JsonObject {
  const result: JsonObject = { ...target };
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete result[key];
    else if (typeof value === "object" && !Array.isArray(value))
      result[key] = mergePatch((result[key] ?? {}) as JsonObject, value as JsonObject);
    else result[key] = value;
  }
  return result;
}

function freeze<T>(value: T): T {
  if (typeof value === "object" && value !== null && !Object.isFrozen(value)) {
    Object.freeze(value);
    for (const inner of Object.values(value)) freeze(inner);
  }
  return value;
}
