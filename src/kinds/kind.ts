import { copyJson } from "../lib/json/fields.ts";
import type { NameRule } from "./machinery/names.ts";
import type { ObjectMeta } from "./meta/meta.ts";
import type { FieldError } from "./meta/status_error.ts";
import type { DeepReadonly, Infer, Message } from "./schema.ts";

/** The fields that every stored object has. */
export interface KubeObject {
  apiVersion?: string | undefined;
  kind?: string | undefined;
  metadata?: ObjectMeta | undefined;
}

type Present<T, Key extends string> = Key extends keyof T ? { [K in Key]: NonNullable<T[Key]> } : unknown;

/**
 * An object as the API server returns it: identity filled in, and `spec` and `status` present (at least as {}) where the
 * kind has them. `creationTimestamp` is RFC 3339.
 */
export type Live<T> = Omit<T, "metadata" | "spec" | "status" | "apiVersion" | "kind"> & {
  apiVersion: string;
  kind: string;
  metadata: ObjectMeta & { name: string; uid: string; resourceVersion: string; creationTimestamp: string };
} & Present<T, "spec"> &
  Present<T, "status">;

/** A live object that is shared with others (out of a cache, or in-process from the API): read it, never change it. */
export type Observed<T> = DeepReadonly<Live<T>>;

/** The opposite of DeepReadonly: `Editable<Observed<Pod>>` may be changed, and handed in wherever a Pod is wanted. */
export type Editable<T> = T extends readonly (infer Item)[]
  ? Editable<Item>[]
  : T extends object
    ? { -readonly [K in keyof T]: Editable<T[K]> }
    : T;

/** A copy that may be changed, of an object that may not. */
export function editable<T>(object: T): Editable<T> {
  // Sound: the copy is nobody else's.
  return copyJson(object) as Editable<T>;
}

/** One column of `kubectl get`. */
export interface Column<T> {
  /** As kubectl shows it before upper-casing: "Ready", "Cluster-IP". */
  readonly name: string;
  readonly type: "string" | "integer" | "number" | "boolean" | "date";
  /** "name", or one of OpenAPI's. */
  readonly format?: string;
  /** 1 and more: only with -o wide. */
  readonly priority?: number;
  readonly description: string;
  /** `nowMs` (milliseconds since the epoch) for ages. `rows` are all objects of the table. */
  cell(object: Observed<T>, nowMs: number, rows?: readonly Observed<T>[]): string | number | bigint | boolean | null;
}

/** A subresource that has a life of its own; status and scale are declared by `status` and `scale`. */
export interface Subresource {
  readonly name: string;
  /** GVK of what is sent or returned. */
  readonly group: string;
  readonly version: string;
  readonly kind: string;
  readonly verbs: readonly string[];
}

export interface ValidationContext<T> {
  /** Absent on create. */
  readonly old?: Observed<T>;
  /** Through which the object is changed, where it has rules of its own: "resize". */
  readonly subresource?: string | undefined;
  /** Milliseconds since the epoch. */
  readonly nowMs: number;
}

/** What was read of untyped JSON; see check.ts. */
export interface Checked<T> {
  readonly object: T;
  /** `unknown field "spec.foo"`, for strict decoding and for warnings; at most 100, each once. */
  readonly problems: readonly string[];
  /** One warning for each field that was dropped because its feature gate is off. */
  readonly dropped?: readonly string[];
}

export interface CheckOptions {
  /** false: absent required fields stay absent (an apply configuration says only what it owns). Default true. */
  readonly fillRequired?: boolean;
  /** Quantities in one form, "1" for "+1": for who compares objects. Default false: as they were written, where Kubernetes keeps that. */
  readonly onlyCanonicalQuantities?: boolean;
  /** Keeps fields whose feature gate is off, for tests of the codecs. Default false. */
  readonly keepDisabled?: boolean;
}

/**
 * What is different about a custom resource. Behind its objects stands no Go struct: nothing is filled in that nobody wrote, its status is absent
 * until somebody sets it, and strategic merge patches are refused.
 */
export interface CustomResource {
  /** The CustomResourceDefinition's name. */
  readonly definition: string;
  /** That one is not in the store but Wherry's own, as long as nobody else makes one of its name. Called before objects are written. */
  readonly builtIn?: { prepareToCheck(): Promise<void> };
  /** The schema of an object in a version of OpenAPI; `objectFields` are the schemas of apiVersion, kind and metadata. */
  openApi(objectFields: Readonly<Record<string, unknown>>, version: 2 | 3): Readonly<Record<string, unknown>>;
}

/**
 * The versions, of one group or of several, in which one resource is served. Each is a Kind with its own schema, defaults,
 * rules, columns and selectable fields, and all of them carry the same `Versions`. Behind them is one object: uid and
 * resourceVersion are the same through each, and a watch through any of them sees every change.
 *
 * A request is carried out in the version that it names: what is stored is converted to it, then patched, given defaults,
 * admitted and validated there, and converted once more to be written. managedFields pass as they are; each entry says the
 * apiVersion that its fields are of. `converted` (api/registry/versions.ts) is how the registry calls this.
 */
export interface Versions {
  /** Where the objects lie in the store, and how errors call them, whatever the version of the request. */
  readonly group: string;
  readonly plural: string;
  /** The apiVersion in which objects are written. What lies in the store may still be of one that was written before. */
  readonly storedVersion: string;
  /** Through which version controllers look at the objects, where the stored one is not served. */
  readonly lookVersion?: string;
  /**
   * The same objects in `apiVersion`, in the same order. Each says its own apiVersion; one that is of `apiVersion` already is handed in
   * too, and may come back as it is. Asynchronous where somebody else converts (a webhook); a StatusError reaches the client.
   *
   * The input is shared and never changed, and the result may share parts of it. Of metadata only labels and annotations may
   * come out different. The result is kept as long as the object that it was made of, so it must not depend on anything else.
   */
  convert(objects: readonly DeepReadonly<KubeObject>[], apiVersion: string): Converted | Promise<Converted>;
}

export type Converted = readonly DeepReadonly<KubeObject>[];

/**
 * Everything about one kind, in one place. From it come routes, discovery, OpenAPI v3, type checks, defaults, Table
 * columns, protobuf decoding, patches, selectors and the names that clients and the command line use.
 *
 * Callbacks are written as methods, so that a `Kind<Pod>` is also an `AnyKind`: registries hold kinds whose object type
 * is forgotten. That is sound because an object reaches a callback only after it was checked against `schema`.
 */
export interface KindDefinition<T extends KubeObject> {
  /** "" is the core group. */
  readonly group: string;
  readonly version: string;
  readonly kind: string;
  readonly plural: string;
  readonly singular: string;
  readonly shortNames?: readonly string[];
  /** "all" puts it into `kubectl get all`. */
  readonly categories?: readonly string[];
  readonly namespaced: boolean;
  readonly schema: Message;
  /** Default: the kind's name and "List". */
  readonly listKind?: string;
  readonly custom?: CustomResource;
  /** Only where the resource has more than this version. */
  readonly versions?: Versions;
  /** Said to whoever asks for it, in whatever way: "v1 X is deprecated in v1.33+; use Y". */
  readonly deprecation?: string;
  /** Has a status subresource: writes to the main resource ignore status, writes to /status ignore all else. */
  readonly status?: boolean;
  /** metadata.generation: 1 at creation, one more with each change of spec. */
  readonly generation?: boolean;
  readonly scale?: ScaleAccess<T>;
  readonly subresources?: readonly Subresource[];
  /** What the published API offers, where it is not all: a Binding can only be created. */
  readonly verbs?: readonly string[];
  /** Where metadata.name is checked: default "subdomain" (RFC 1123). */
  readonly nameRule?: NameRule;
  /** Served here only while no other server does: an APIService with a Service of its version takes the place of all its kinds. */
  readonly standsIn?: boolean;
  /** Objects vanish this long after their last write (events). Seconds. */
  readonly timeToLiveSeconds?: number;
  readonly columns: readonly Column<T>[];
  /** Field selectors beyond metadata.name and metadata.namespace. */
  readonly selectableFields?: Readonly<Record<string, FieldGetter<T>>>;
  /** In place of the check against `schema`, where that cannot say all. Throws TypeMismatch. */
  check?(value: unknown, options?: CheckOptions): Checked<T>;
  /** Seconds that DELETE gives when the caller does not say; 0 or absent: at once. */
  gracePeriodSeconds?(object: Observed<T>): number;
  /**
   * Fills absent fields in place, as Kubernetes does; called on create, update and patch, after decoding. Here and below `metadata` stays the
   * object that it is: the registry goes on filling it in.
   */
  defaults?(object: T): void;
  /** Called before validation, in place: clears what users may not set, keeps what they may not change. */
  prepareForCreate?(object: T): void;
  prepareForUpdate?(object: T, old: Observed<T>, nowMs?: number): void;
  /** In place: what a DELETE writes into an object that may have to wait for its end. */
  prepareForDelete?(object: T, nowMs: number): void;
  /** The same for writes to /status, which has no say in the rest of the object. */
  prepareForStatusUpdate?(object: T, old: Observed<T>, nowMs: number): void;
  /** Beyond types and metadata, which are checked for every kind. On update `context.old` is set. */
  validate?(object: T, context: ValidationContext<T>): FieldError[];
  /** For /status writes. */
  validateStatus?(object: T, context: ValidationContext<T>): FieldError[];
  /** What is allowed and yet unwise, for Warning headers. `old` is absent on create. */
  warnings?(object: T, old?: Observed<T>): string[];
  /** An update is warned of only when it makes a new generation: a label or a finalizer is no reason to hear of a pod template again. */
  readonly warnsOfNewGenerationsOnly?: boolean;
  /** A DELETE that ends an object of this kind is answered with what it was; without this, with a Status. */
  readonly deleteShowsObject?: true;
  /** A DELETE that does not say what becomes of the object's dependents leaves them behind. The text is its warning; "": none. */
  readonly leavesDependents?: string;
  /** Why this object may not be deleted, as it follows `is forbidden: `; undefined: it may. */
  keptBecause?(object: Observed<T>): string | undefined;
}

/** The verbs of a subresource that passes any HTTP method through. */
export const connectVerbs: readonly string[] = ["create", "delete", "get", "patch", "update"];

interface ScaleAccess<T> {
  replicas(object: Observed<T>): number;
  statusReplicas(object: Observed<T>): number;
  /** The serialised label selector, for autoscalers. */
  selector(object: Observed<T>): string;
  setReplicas(object: T, replicas: number): void;
}

export type FieldGetter<T> = { get(object: Observed<T>): string }["get"];

export interface Kind<T extends KubeObject = KubeObject> extends KindDefinition<T> {
  /** "v1" or "apps/v1". */
  readonly apiVersion: string;
}

export type AnyKind = Kind<KubeObject>;

/** Of the versions of a resource, the one in which it is stored: who looks at every object once looks through this. */
export function isStoredVersion({ apiVersion, versions }: AnyKind): boolean {
  return versions === undefined || (versions.lookVersion ?? versions.storedVersion) === apiVersion;
}

/** The object type of a kind: `ObjectOf<typeof podKind>`. */
export type ObjectOf<K> = K extends Kind<infer T> ? T : never;

export function apiVersionOf(group: string, version: string): string {
  return group === "" ? version : `${group}/${version}`;
}

export function listKindOf({ kind, listKind }: Pick<AnyKind, "kind" | "listKind">): string {
  return listKind ?? `${kind}List`;
}

export function defineKind<Schema extends Message>(
  definition: KindDefinition<Infer<Schema>> & { readonly schema: Schema },
): Kind<Infer<Schema>> {
  return { ...definition, apiVersion: apiVersionOf(definition.group, definition.version) };
}
