import type { BindingSpec, PolicySpec } from "../../../kinds/admissionregistration/policy_validation.ts";
import type { Kind, KubeObject } from "../../../kinds/kind.ts";
import { checkObject } from "../../../kinds/machinery/check.ts";
import type { StoredObject } from "../../registry/object.ts";
import type { ObjectStorage } from "../../registry/storage/object_storage.ts";
import type { WatchHub } from "../../registry/watch/hub.ts";
import { WatchedObjects } from "../../registry/watch/watched_objects.ts";

export interface NamedSpec<Spec> {
  readonly name: string;
  readonly spec: Spec;
}

/** A policy and its bindings. */
export interface BoundPolicy<Policy, Binding> {
  readonly policy: NamedSpec<Policy>;
  readonly bindings: readonly NamedSpec<Binding>[];
}

type KindWithSpec<Spec> = Kind<KubeObject & { spec?: Spec | undefined }>;

/**
 * Watches either the validating or the mutating admission policies, and their bindings. Policies without a binding and
 * bindings without a policy are ignored.
 */
export class PolicySource<Policy extends PolicySpec, Binding extends BindingSpec> {
  readonly #policies: SpecCache<Policy>;
  readonly #bindings: SpecCache<Binding>;
  #boundPolicies: readonly BoundPolicy<Policy, Binding>[] = [];
  /**
   * The versions of the policy watch and the binding watch when `#boundPolicies` was last built, or "" before the first
   * build.
   */
  #cachedVersion = "";

  constructor(
    storage: ObjectStorage,
    hub: WatchHub,
    policyKind: KindWithSpec<Policy>,
    bindingKind: KindWithSpec<Binding>,
  ) {
    this.#policies = new SpecCache(new WatchedObjects(storage, hub, policyKind), policyKind);
    this.#bindings = new SpecCache(new WatchedObjects(storage, hub, bindingKind), bindingKind);
  }

  /** Returns a promise that resolves once the policies and bindings are loaded, or undefined if they already are. */
  ensureLoaded(): Promise<unknown> | undefined {
    const pendingLoads = [this.#policies.objects.ensureLoaded(), this.#bindings.objects.ensureLoaded()];
    return pendingLoads.every((each) => each === undefined) ? undefined : Promise.all(pendingLoads);
  }

  /**
   * Returns each policy with its bindings, sorted by name. The result is cached until a policy or binding changes. Call
   * `ensureLoaded` first.
   */
  boundPolicies(): readonly BoundPolicy<Policy, Binding>[] {
    const version = `${this.#policies.objects.version} ${this.#bindings.objects.version}`;
    if (version === this.#cachedVersion) return this.#boundPolicies;
    this.#cachedVersion = version;
    const bindings = this.#bindings.all();
    this.#boundPolicies = this.#policies
      .all()
      .map((policy) => ({ policy, bindings: bindings.filter(({ spec }) => spec.policyName === policy.name) }))
      .filter((boundPolicy) => boundPolicy.bindings.length > 0);
    return this.#boundPolicies;
  }
}

/**
 * Parses each revision of an object only once. The same revision thus always yields the same spec object, which callers
 * use as the cache key for compiled expressions.
 */
class SpecCache<Spec extends object> {
  readonly objects: WatchedObjects;
  readonly #kind: KindWithSpec<Spec>;
  readonly #parsedSpecs = new WeakMap<StoredObject, NamedSpec<Spec>>();

  constructor(objects: WatchedObjects, kind: KindWithSpec<Spec>) {
    this.objects = objects;
    this.#kind = kind;
  }

  /** All specs, sorted by name. */
  all(): NamedSpec<Spec>[] {
    const objects = [...this.objects.byName()].sort(([a], [b]) => (a < b ? -1 : 1));
    return objects.flatMap(([, object]) => this.#parse(object) ?? []);
  }

  #parse(object: StoredObject): NamedSpec<Spec> | undefined {
    const cached = this.#parsedSpecs.get(object);
    if (cached !== undefined) return cached;
    const { spec } = checkObject(this.#kind, object).object;
    if (spec === undefined) return undefined;
    const namedSpec = { name: object.metadata.name, spec };
    this.#parsedSpecs.set(object, namedSpec);
    return namedSpec;
  }
}
