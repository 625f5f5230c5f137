import type { Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { TolerationSeconds } from "../../kinds/core/pod/admission.ts";
import { resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { selectedName } from "../../kinds/meta/field_selector.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import { type Store, StoreError } from "../../store/store.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { AdmissionPlugin } from "../admission/admission.ts";
import { CertificateAdmission } from "../admission/certificate_requests.ts";
import { NodeRestriction } from "../admission/node_restriction.ts";
import { standardPlugins } from "../admission/plugins.ts";
import { PodCertificateRestriction } from "../admission/pod_certificate_restriction.ts";
import {
  type Authentication,
  type AuthenticationOptions,
  createAuthentication,
} from "../authentication/authentication.ts";
import {
  type Authorizer,
  anyOf,
  authorize,
  mastersAuthorizer,
  type ResourceAttributes,
  withOwnNamespace,
} from "../authorization.ts";
import type {
  ApiCore,
  CoreConnectRequest,
  CoreEvent,
  CoreRequest,
  CoreResponse,
  CoreTarget,
  CoreWatchRequest,
  Identity,
} from "../core.ts";
import { RoleEscalation } from "../rbac/escalation.ts";
import { hidesValuesFrom, withHiddenEvents, withHiddenResponse } from "../rbac/hidden_values.ts";
import { keptRightsAuthorizer } from "../rbac/kept_rights.ts";
import { NodeAuthorizer } from "../rbac/node_authorizer.ts";
import { type NodeIndex, startNodeIndex } from "../rbac/node_index.ts";
import { watchRoles } from "../rbac/watch_roles.ts";
import { ServiceResolver } from "../service_resolver.ts";
import { WebhookClient } from "../webhook_client.ts";
import { CrdTracker, type CrdTrackerOptions } from "./custom_resources/crd_tracker.ts";
import { QuotaLedger } from "./quota_ledger.ts";
import type { Registry, ValueAllocator } from "./registry.ts";
import { ServiceAllocator } from "./services/allocator.ts";
import { IpAddressGuard } from "./services/ip_address_guard.ts";
import type { ValueCipher } from "./storage/encryption.ts";
import { FieldIndexes } from "./storage/field_index.ts";
import { LeaseRenewals } from "./storage/lease_renewals.ts";
import { ObjectStorage, storeUnavailable } from "./storage/object_storage.ts";
import { StoredValueError } from "./storage/stored_value.ts";
import { TtlLeases } from "./storage/ttl_leases.ts";
import { admitSubresource } from "./verbs/admit.ts";
import { dispatch, methodNotAllowedError, unknownResourceError } from "./verbs/dispatch.ts";
import { expiredError } from "./watch/change_feed.ts";
import { WatchHub } from "./watch/hub.ts";
import { ObjectWatch, parseWatchQuery } from "./watch/watch.ts";
import { SharedWatchFilters } from "./watch/watch_filter.ts";
import { WatchedObjects } from "./watch/watched_objects.ts";

export interface ApiCoreOptions {
  readonly store: Store;
  readonly kinds: KindRegistry;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** The range from which ClusterIPs are allocated, such as "10.43.0.0/16". */
  readonly serviceCidr: string;
  /** An inclusive range. */
  readonly nodePortRange: { readonly first: number; readonly last: number };
  /** The tolerationSeconds of the not-ready and unreachable tolerations that new pods get. Default: 300 each. */
  readonly tolerationSeconds?: TolerationSeconds | undefined;
  /** Returns true if the named node is another control plane server, and this server is currently connected to it. */
  readonly isServerReachable?: (nodeName: string) => boolean | undefined;
  /** Additional admission plugins. They run after the built-in plugins and before the webhooks. */
  readonly admission?: readonly AdmissionPlugin[];
  /** Creates an additional authorizer and admission plugin for nodes, given the index of each node's pods. */
  readonly createNodeAccessControl?: (index: NodeIndex) => {
    readonly authorizer: Authorizer;
    readonly admission: AdmissionPlugin;
  };
  /** By default, only tokens that the API server issues are accepted. */
  readonly authentication?: AuthenticationOptions;
  /** Used to call webhooks. If absent, webhook calls fail. */
  readonly httpClient?: HttpClient;
  /** If absent, nodes cannot be queried for resource metrics. */
  readonly kubelets?: KubeletLookup;
  /** Encrypts some resources in the store. */
  readonly cipher?: ValueCipher;
  /** Loads the built-in CustomResourceDefinitions. A CRD in the store overrides a built-in CRD with the same name. */
  readonly loadBuiltInCrds?: CrdTrackerOptions["loadBuiltIn"];
  /** Called after each update that is stored. */
  readonly onUpdated?: Registry["onUpdated"];
}

export interface RunningApiCore extends ApiCore {
  /** The authorizer that `call` and `watch` use. It evaluates the roles in the store. */
  readonly authorizer: Authorizer;
  /** Re-encrypts stored values with the newest key, and returns how many were rewritten. */
  reencrypt(): Promise<number>;
  /**
   * Resolves when `kinds` includes every custom resource whose CRD was established at the time of the call. Throws
   * StoreError if the store is unavailable.
   */
  refreshKinds(): Promise<void>;
  readonly authentication: Authentication;
  /** Ends every watch, so that clients connect to another server. */
  close(): void;
}

export function createApiCore(options: ApiCoreOptions): RunningApiCore {
  const { store, clock, random, log, kinds, tolerationSeconds } = options;
  const storage = new ObjectStorage(store, clock, options.cipher);
  const hub = new WatchHub(storage, log, clock);
  const httpClient = options.httpClient ?? noHttpClient;
  const webhooks = new WebhookClient({ httpClient, clock, services: new ServiceResolver(storage) });
  const roles = watchRoles({ storage, hub, clock, log });
  const watchedNodes = startNodeIndex({ storage, hub, clock, log });
  const loaded = Promise.all([roles.loaded, watchedNodes.loaded]).then(() => undefined);
  const extraNodeAccess = options.createNodeAccessControl?.(watchedNodes.index);
  const authorizer = anyOf(
    [
      mastersAuthorizer,
      new NodeAuthorizer(watchedNodes.index),
      ...(extraNodeAccess ? [extraNodeAccess.authorizer] : []),
      roles.index,
      keptRightsAuthorizer(clock),
    ],
    loaded,
  );
  const authentication = createAuthentication(options.authentication ?? defaultAuthentication, { ...options, storage });
  const registry: Registry = {
    storage,
    kinds: options.kinds,
    crdTracker: new CrdTracker({ ...options, storage, hub, webhooks, loadBuiltIn: options.loadBuiltInCrds }),
    clock,
    random,
    log,
    authorizer,
    admission: standardPlugins({ storage, hub, clock, random, log, httpClient, kinds, authorizer, tolerationSeconds }, [
      ...(options.admission ?? []),
      new RoleEscalation(authorizer, roles.index),
      new CertificateAdmission(authorizer),
      new NodeRestriction(watchedNodes.index, authorizer),
      new PodCertificateRestriction(storage, authorizer),
      ...(extraNodeAccess ? [extraNodeAccess.admission] : []),
    ]),
    hub,
    watchFilters: new SharedWatchFilters(),
    indexes: new FieldIndexes(storage, hub),
    ttlLeases: new TtlLeases(store, clock),
    leaseRenewals: new LeaseRenewals(clock, (nodeName) => options.isServerReachable?.(nodeName) === true),
    quotas: new QuotaLedger(storage, new WatchedObjects(storage, hub, resourceQuotaKind), clock),
    // Each key is "PLURAL.GROUP". The core group's name is empty, so its keys end in a dot.
    allocators: new Map<string, ValueAllocator>([
      ["services.", new ServiceAllocator(store, storage, clock, random, options.serviceCidr, options.nodePortRange)],
      ["ipaddresses.networking.k8s.io", new IpAddressGuard(storage)],
    ]),
    kubelets: options.kubelets ?? (() => undefined),
    procedures: authentication.procedures,
    onUpdated: options.onUpdated,
  };
  return new Core(registry, authentication, () => {
    roles.stop();
    watchedNodes.stop();
  });
}

const defaultAuthentication: AuthenticationOptions = {
  issuer: "https://kubernetes.default.svc.cluster.local",
  staticTokens: () => [],
};

const noHttpClient: HttpClient = {
  fetch: () => Promise.reject(new Error("this server has no HTTP client for outgoing requests")),
};

class Core implements RunningApiCore {
  readonly #registry: Registry;
  readonly #stop: () => void;
  readonly authentication: Authentication;

  constructor(registry: Registry, authentication: Authentication, stop: () => void) {
    this.#registry = registry;
    this.authentication = authentication;
    this.#stop = stop;
  }

  get authorizer(): Authorizer {
    return this.#registry.authorizer;
  }

  reencrypt(): Promise<number> {
    return this.#registry.storage.reencrypt();
  }

  async call(request: CoreRequest): Promise<CoreResponse> {
    try {
      const baseRegistry = this.#registry;
      // A controller sets `request.term` to the Raft term in which its server became the leader. The store then rejects
      // the controller's writes once that term is over.
      const registry =
        request.term === undefined
          ? baseRegistry
          : { ...baseRegistry, storage: baseRegistry.storage.withFencingTerm(request.term) };
      const { authorizer } = registry;
      if (authorizer.loading) await authorizer.loading;
      // Authorize first, so that an unauthorized client cannot even learn which resources exist.
      authorize(authorizer, attributesOf(request, request.verb));
      const { group, version, plural } = request.resource;
      // If the resource is unknown, reload the CRDs, because its CRD may just have been created through another server.
      if (registry.kinds.byResourceOrFallback(group, version, plural) === undefined)
        await registry.crdTracker.refresh();
      const kind = kindOf(registry, request);
      const { namespace, identity, auditAnnotations } = request;
      const result = await dispatch(registry, { kind, namespace, identity, auditAnnotations }, request);
      const response = hidesValuesFrom(authorizer, request) ? withHiddenResponse(result) : result;
      return response.remainingPages
        ? { ...response, remainingPages: this.#withStatusErrors(response.remainingPages, request) }
        : response;
    } catch (error) {
      throw this.#toStatusError(error, request);
    }
  }

  async *#withStatusErrors<T>(pages: AsyncIterable<T>, request: CoreRequest): AsyncGenerator<T> {
    try {
      yield* pages;
    } catch (error) {
      throw this.#toStatusError(error, request);
    }
  }

  /**
   * Starts a watch. An invalid or forbidden request throws synchronously, unless the authorizer is still loading. All
   * other errors are thrown by the iterator.
   */
  watch(request: CoreWatchRequest, signal: AbortSignal): AsyncIterable<CoreEvent> {
    const registry = this.#registry;
    try {
      const { authorizer } = registry;
      const start = () => {
        authorize(authorizer, attributesOf(request, "watch"));
        const kind = kindOf(registry, request);
        if (kind.verbs && !kind.verbs.includes("watch")) throw methodNotAllowedError();
        const scope = { kind, namespace: request.namespace, identity: request.identity };
        const nameSelector: Readonly<Record<string, string>> =
          request.name === undefined ? {} : { fieldSelector: `metadata.name=${request.name}` };
        const plan = parseWatchQuery(scope, { ...request.query, ...nameSelector });
        return new ObjectWatch(registry, scope, plan, signal, request.onDropped);
      };
      const watch = authorizer.loading ? authorizer.loading.then(start) : start();
      const events = new StatusErrorWatch(watch, (error) => this.#toStatusError(error, request));
      return hidesValuesFrom(authorizer, request) ? withHiddenEvents(events) : events;
    } catch (error) {
      throw this.#toStatusError(error, request);
    }
  }

  async connect(request: CoreConnectRequest): Promise<readonly string[]> {
    const warnings: string[] = [];
    try {
      const registry = this.#registry;
      const { options, namespace, identity, auditAnnotations } = request;
      const scope = { kind: kindOf(registry, request), namespace, identity, auditAnnotations };
      const objectKind = { group: "", version: "v1", kind: options.kind };
      await admitSubresource(registry, scope, { ...request, body: options }, "CONNECT", objectKind, warnings);
    } catch (error) {
      throw this.#toStatusError(error, request);
    }
    return warnings;
  }

  refreshKinds(): Promise<void> {
    return this.#registry.crdTracker.refresh();
  }

  close(): void {
    this.#stop();
    this.#registry.crdTracker.close();
    this.authentication.stop();
    this.#registry.hub.close();
  }

  #toStatusError(error: unknown, request: CoreTarget): StatusError {
    if (error instanceof StatusError) return error;
    if (error instanceof StoreError) return statusErrorFromStoreError(error);
    const { resource, namespace, name } = request;
    this.#registry.log.error("request failed with an internal error", {
      resource: `${resource.group}/${resource.plural}`,
      namespace,
      name,
      error: describeError(error),
      stack: error instanceof Error ? error.stack : undefined,
    });
    const text = error instanceof StoredValueError ? error.message : `Internal error occurred: ${describeError(error)}`;
    return new StatusError(500, "InternalError", text, { causes: [{ message: describeError(error) }] }, error);
  }
}

function statusErrorFromStoreError(error: StoreError): StatusError {
  switch (error.code) {
    case "Compacted":
      return expiredError(
        "The provided continue parameter or resourceVersion is too old to display a consistent list result. You must start a new list without it.",
        error,
      );
    case "FutureRevision":
      return new StatusError(504, "Timeout", error.message, { retryAfterSeconds: 1 }, error);
    case "TooLarge":
      return new StatusError(413, "RequestEntityTooLarge", error.message, undefined, error);
    case "Unavailable":
      return storeUnavailable(error);
    default:
      return new StatusError(500, "InternalError", `Internal error occurred: ${error.message}`, undefined, error);
  }
}

function kindOf(registry: Registry, { resource, namespace, name, subresource }: CoreTarget): AnyKind {
  const kind = registry.kinds.byResourceOrFallback(resource.group, resource.version, resource.plural);
  if (kind === undefined || (!kind.namespaced && namespace !== undefined)) throw unknownResourceError();
  if (subresource !== undefined && name === undefined) throw unknownResourceError();
  if (kind.namespaced && namespace === undefined && name !== undefined)
    throw badRequest("an empty namespace may not be set when a resource name is provided");
  return kind;
}

function attributesOf(
  request: CoreTarget & { readonly identity: Identity; readonly query: Readonly<Record<string, string>> },
  verb: string,
): ResourceAttributes {
  const { identity, resource, subresource, namespace, query } = request;
  const { fieldSelector } = query;
  const name = request.name ?? (fieldSelector ? selectedName(fieldSelector) : undefined);
  return withOwnNamespace({
    identity,
    verb,
    group: resource.group,
    resource: resource.plural,
    subresource,
    namespace,
    name,
    fieldSelector,
  });
}

/** Wraps a watch and converts its errors to StatusError. */
class StatusErrorWatch implements AsyncIterableIterator<CoreEvent> {
  readonly #toStatusError: (error: unknown) => StatusError;
  /** The wrapped watch. It is a promise until the RBAC roles are loaded. */
  #watch: ObjectWatch | Promise<ObjectWatch>;

  constructor(watch: ObjectWatch | Promise<ObjectWatch>, toStatusError: (error: unknown) => StatusError) {
    this.#watch = watch;
    this.#toStatusError = toStatusError;
    // Suppress an unhandled rejection here, because `next` reports the error.
    if (watch instanceof Promise) watch.catch(() => undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /**
   * Returns the next event. Errors need converting only until the initial events are sent, because the wrapped watch
   * rejects only with StatusError after that. Its promise is then returned directly, which saves one promise allocation
   * per event and client.
   */
  next(): Promise<IteratorResult<CoreEvent, undefined>> {
    const watch = this.#watch;
    if (watch instanceof Promise || !watch.hasSentInitialEvents) return this.#nextWhileStarting();
    try {
      return watch.next();
    } catch (error) {
      return Promise.reject(this.#toStatusError(error));
    }
  }

  async #nextWhileStarting(): Promise<IteratorResult<CoreEvent, undefined>> {
    try {
      if (this.#watch instanceof Promise) this.#watch = await this.#watch;
      return await this.#watch.next();
    } catch (error) {
      throw this.#toStatusError(error);
    }
  }

  async return(): Promise<IteratorResult<CoreEvent, undefined>> {
    try {
      return await (await this.#watch).return();
    } catch {
      // The watch never started.
      return { done: true, value: undefined };
    }
  }
}
