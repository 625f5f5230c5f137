import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { Compare, Operation } from "../../store/store.ts";
import type { AdmissionPlugin } from "../admission/admission.ts";
import type { Authorizer } from "../authorization.ts";
import type { CoreRequest, Identity } from "../core.ts";
import type { KubeletDirectory } from "../kubelet_link.ts";
import type { Definitions } from "./custom_resources/definitions.ts";
import type { ApiObject, StoredObject } from "./object.ts";
import type { QuotaLedger } from "./quota_ledger.ts";
import type { FieldIndexes } from "./storage/field_index.ts";
import type { LeaseRenewals } from "./storage/lease_renewals.ts";
import type { ObjectStorage } from "./storage/object_storage.ts";
import type { TtlLeases } from "./storage/ttl_leases.ts";
import type { WatchHub } from "./watch/hub.ts";

/** What every verb works with. */
export interface Registry {
  readonly storage: ObjectStorage;
  readonly kinds: KindRegistry;
  readonly definitions: Definitions;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly authorizer: Authorizer;
  readonly admission: readonly AdmissionPlugin[];
  readonly hub: WatchHub;
  readonly indexes: FieldIndexes;
  readonly expiry: TtlLeases;
  readonly renewals: LeaseRenewals;
  readonly quotas: QuotaLedger;
  /** For what only a node knows: the resources in use. */
  readonly kubelets: KubeletDirectory;
  /** By "PLURAL.GROUP"; "services." for the core group. */
  readonly claims: ReadonlyMap<string, Claims>;
  /** What is asked and never stored: reviews, tokens of ServiceAccounts. */
  readonly procedures: Procedures;
  readonly changed: ChangeListener | undefined;
}

/** Told of each change of an object that was stored, with who made it. Must not throw. */
export type ChangeListener = (subject: Subject, old: StoredObject, now: StoredObject) => void;

/** What an object holds exclusively, in keys of its own. */
export interface Claims {
  /**
   * Chooses what the object leaves open (in place) and says what must be compared and written with it.
   * Throws StatusError 422 when what it asks for is taken. `object` absent: the object goes.
   */
  plan(object: ApiObject | undefined, old: StoredObject | undefined): Promise<ClaimPlan>;
}

export interface ClaimPlan {
  readonly compare: readonly Compare[];
  readonly also: readonly Operation[];
}

/** The object that a request is about, its kind found and its caller authorized. */
export interface Subject {
  readonly kind: AnyKind;
  readonly namespace: string | undefined;
  readonly identity: Identity;
  readonly auditAnnotations?: Map<string, string> | undefined;
}

/** A call: it has an answer, and nothing is stored. */
export type Procedure = (registry: Registry, subject: Subject, request: CoreRequest) => Promise<object>;

/** By "PLURAL.GROUP" or "PLURAL.GROUP/SUBRESOURCE": what a create of it does. */
export type Procedures = ReadonlyMap<string, Procedure>;

export function claimsOf(registry: Registry, kind: AnyKind): Claims | undefined {
  return registry.claims.get(`${kind.plural}.${kind.group}`);
}
