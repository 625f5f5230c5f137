import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { Compare, Operation } from "../../store/store.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { AdmissionPlugin } from "../admission/admission.ts";
import type { Authorizer } from "../authorization.ts";
import type { CoreRequest, Identity } from "../core.ts";
import type { CrdTracker } from "./custom_resources/crd_tracker.ts";
import type { ApiObject, StoredObject } from "./object.ts";
import type { QuotaLedger } from "./quota_ledger.ts";
import type { FieldIndexes } from "./storage/field_index.ts";
import type { LeaseRenewals } from "./storage/lease_renewals.ts";
import type { ObjectStorage } from "./storage/object_storage.ts";
import type { TtlLeases } from "./storage/ttl_leases.ts";
import type { WatchHub } from "./watch/hub.ts";
import type { SharedWatchFilters } from "./watch/watch_filter.ts";

/** The dependencies that the handlers of all API verbs (get, create, update and so on) share. */
export interface Registry {
  readonly storage: ObjectStorage;
  readonly kinds: KindRegistry;
  readonly crdTracker: CrdTracker;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly authorizer: Authorizer;
  readonly admission: readonly AdmissionPlugin[];
  /** Distributes the store's change events to all watches. */
  readonly hub: WatchHub;
  readonly watchFilters: SharedWatchFilters;
  readonly indexes: FieldIndexes;
  /** The etcd-style leases that make objects such as Events expire. */
  readonly ttlLeases: TtlLeases;
  /** Keeps the renewals of node Lease objects in memory. */
  readonly leaseRenewals: LeaseRenewals;
  readonly quotas: QuotaLedger;
  /** Used to query nodes for resource metrics. */
  readonly kubelets: KubeletLookup;
  /**
   * The allocators of exclusive values such as ClusterIPs, keyed by "PLURAL.GROUP". The core group is empty, so the key
   * for Services is "services.".
   */
  readonly allocators: ReadonlyMap<string, ValueAllocator>;
  /**
   * The handlers for create requests that store nothing, such as TokenReviews, SubjectAccessReviews and TokenRequests.
   */
  readonly procedures: Procedures;
  /** Called after each update that is stored. */
  readonly onUpdated: ChangeListener | undefined;
}

/** Called after each update that is stored. `scope` identifies the user. Must not throw. */
export type ChangeListener = (scope: RequestScope, old: StoredObject, updated: StoredObject) => void;

/**
 * Allocates values that only one object can hold, such as a ClusterIP. Each allocated value is reserved by its own key
 * in the store.
 */
export interface ValueAllocator {
  /**
   * Fills in the values that `object` leaves unset, and returns the comparisons and writes to add to its transaction.
   * `object` is undefined for a deletion. Throws StatusError 422 if a requested value is already allocated.
   */
  plan(object: ApiObject | undefined, old: StoredObject | undefined): Promise<AllocationPlan>;
}

/** The comparisons (`compare`) and writes (`extraOperations`) that an allocation adds to an object's transaction. */
export interface AllocationPlan {
  readonly compare: readonly Compare[];
  readonly extraOperations: readonly Operation[];
}

/** The kind, namespace and user of an authorized request. */
export interface RequestScope {
  readonly kind: AnyKind;
  readonly namespace: string | undefined;
  readonly identity: Identity;
  readonly auditAnnotations?: Map<string, string> | undefined;
}

/** Handles a create request that returns a result and stores nothing. */
export type Procedure = (registry: Registry, scope: RequestScope, request: CoreRequest) => Promise<object>;

/** The handlers for create requests, keyed by "PLURAL.GROUP" or "PLURAL.GROUP/SUBRESOURCE". */
export type Procedures = ReadonlyMap<string, Procedure>;

export function allocatorFor(registry: Registry, kind: AnyKind): ValueAllocator | undefined {
  return registry.allocators.get(`${kind.plural}.${kind.group}`);
}
