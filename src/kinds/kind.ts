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

type RequiredIfDeclared<T, Key extends string> = Key extends keyof T ? { [K in Key]: NonNullable<T[Key]> } : unknown;

/**
 * An object as the API server returns it: its identifying metadata is set, and `spec` and `status` are present (at
 * least as {}) if the kind has them. `creationTimestamp` is RFC 3339.
 */
export type Live<T> = Omit<T, "metadata" | "spec" | "status" | "apiVersion" | "kind"> & {
  apiVersion: string;
  kind: string;
  metadata: ObjectMeta & { name: string; uid: string; resourceVersion: string; creationTimestamp: string };
} & RequiredIfDeclared<T, "spec"> &
  RequiredIfDeclared<T, "status">;

/**
 * A read-only `Live` object. Caches and the in-process API share these objects between callers, so they must not be
 * modified.
 */
export type Observed<T> = DeepReadonly<Live<T>>;

/** The inverse of DeepReadonly: an `Editable<Observed<Pod>>` is mutable, and assignable to Pod. */
export type Editable<T> = T extends readonly (infer Item)[]
  ? Editable<Item>[]
  : T extends object
    ? { -readonly [K in keyof T]: Editable<T[K]> }
    : T;

/** Returns a mutable deep copy. */
export function mutableCopy<T>(object: T): Editable<T> {
  // Safe cast: the copy is not shared.
  return copyJson(object) as Editable<T>;
}

/** One column of `kubectl get`. */
export interface Column<T> {
  /** The column header, before kubectl converts it to upper case: "Ready", "Cluster-IP". */
  readonly name: string;
  readonly type: "string" | "integer" | "number" | "boolean" | "date";
  /** "name", or an OpenAPI format. */
  readonly format?: string;
  /** Columns with a priority of 1 or more are shown only with -o wide. */
  readonly priority?: number;
  readonly description: string;
  /**
   * Returns the cell's value. `nowMs` is the current time since the epoch, for computing ages. `rows` holds all objects
   * in the table.
   */
  cell(object: Observed<T>, nowMs: number, rows?: readonly Observed<T>[]): string | number | bigint | boolean | null;
}

/**
 * A subresource such as exec. Status and scale are declared separately, by `KindDefinition.status` and
 * `KindDefinition.scale`.
 */
export interface Subresource {
  readonly name: string;
  /** The group, version and kind of the request or response body. */
  readonly group: string;
  readonly version: string;
  readonly kind: string;
  readonly verbs: readonly string[];
}

export interface ValidationContext<T> {
  /** Absent on create. */
  readonly old?: Observed<T>;
  /** The subresource of the request, if it has separate validation rules, such as "resize". */
  readonly subresource?: string | undefined;
  /** Milliseconds since the epoch. */
  readonly nowMs: number;
  /**
   * Collects warnings. If a value was already invalid and the update does not change it, the validator adds the error
   * here instead of rejecting the update.
   */
  readonly warnings?: string[];
}

/** The result of checking untyped JSON against a schema (machinery/check.ts). */
export interface CheckResult<T> {
  readonly object: T;
  /** Messages such as `unknown field "spec.foo"`, for strict decoding and warnings. At most 100, without duplicates. */
  readonly problems: readonly string[];
  /** One warning for each field that was dropped because its feature gate is off. */
  readonly droppedFieldWarnings?: readonly string[];
}

export interface CheckOptions {
  /**
   * Whether to fill in absent required fields (default: true). Set it to false for server-side apply configurations.
   */
  readonly fillRequired?: boolean;
  /**
   * If true, every quantity is canonicalized ("+1" becomes "1"), so that objects can be compared. By default, some
   * non-canonical spellings are preserved, as in Kubernetes.
   */
  readonly canonicalizeAllQuantities?: boolean;
  /** If true, fields whose feature gate is off are kept. For tests of the codecs (default: false). */
  readonly keepDisabledFields?: boolean;
}

/**
 * Properties specific to custom resources. A custom resource has no Go struct, so zero values are not filled in, its
 * status is absent until it is set, and strategic merge patches are rejected.
 */
export interface CustomResource {
  /** The CustomResourceDefinition's name. */
  readonly crdName: string;
  /**
   * Set if the CRD ships with Wherry. A user can override a built-in CRD by creating a CRD with the same name. The
   * validation code of a built-in CRD is loaded on demand, so await `prepareValidation` before each write.
   */
  readonly builtIn?: { prepareValidation(): Promise<void> };
  /** The object's schema in OpenAPI v2 or v3. `objectFields` are the schemas of apiVersion, kind and metadata. */
  openApi(objectFields: Readonly<Record<string, unknown>>, version: 2 | 3): Readonly<Record<string, unknown>>;
}

/**
 * The versions in which one resource is served, possibly in several groups. Each version is a Kind with its own schema,
 * defaults, validation, columns and selectable fields, and all of them share one `Versions`. They serve the same stored
 * object: uid and resourceVersion are equal in all versions, and a watch in any version sees every change.
 *
 * A request is processed in the version that it names. The stored object is converted to that version, then patched,
 * defaulted, admitted and validated, and converted back for storage. managedFields are not converted, because each
 * entry records its own apiVersion. The registry calls `convert` through api/registry/versions.ts.
 */
export interface Versions {
  /** The group and plural used in store keys and error messages, whichever version the request names. */
  readonly group: string;
  readonly plural: string;
  /** The apiVersion in which objects are written. Stored objects may still be in an earlier storage version. */
  readonly storedVersion: string;
  /** The version that controllers use if the storage version is not served. */
  readonly controllerVersion?: string;
  /**
   * Converts the objects to `apiVersion`, keeping their order. The input may include objects that already have that
   * version, which can be returned unchanged. The method returns a promise if it calls a webhook. If it throws a
   * StatusError, the client receives that error.
   *
   * The input is shared and must not be modified, and the result may share parts of it. In the metadata, only labels
   * and annotations may change. Results are cached per input object, so the same input must always give the same
   * result.
   */
  convert(
    objects: readonly DeepReadonly<KubeObject>[],
    apiVersion: string,
  ): ConvertedObjects | Promise<ConvertedObjects>;
}

export type ConvertedObjects = readonly DeepReadonly<KubeObject>[];

/**
 * The complete definition of a kind. Routes, discovery, OpenAPI v3, type checks, defaults, Table columns, protobuf
 * decoding, patches, selectors and the CLI's resource names are all derived from it.
 *
 * Callbacks are declared as methods, so that a `Kind<Pod>` is assignable to `AnyKind` and a registry can hold kinds of
 * any object type. That is safe because an object reaches a callback only after it was checked against `schema`.
 */
export interface KindDefinition<T extends KubeObject> {
  /** "" is the core group. */
  readonly group: string;
  readonly version: string;
  readonly kind: string;
  readonly plural: string;
  readonly singular: string;
  readonly shortNames?: readonly string[];
  /** The resource's categories. For example, "all" includes it in `kubectl get all`. */
  readonly categories?: readonly string[];
  readonly namespaced: boolean;
  readonly schema: Message;
  /** The kind of a list of these objects (default: `kind` followed by "List"). */
  readonly listKind?: string;
  readonly custom?: CustomResource;
  /** Set only if the resource has several versions. */
  readonly versions?: Versions;
  /** A warning that is returned with every request: "v1 X is deprecated in v1.33+; use Y". */
  readonly deprecationWarning?: string;
  /**
   * Whether the kind has a status subresource. If so, writes to the main resource ignore `status`, and writes to
   * /status ignore all other fields.
   */
  readonly status?: boolean;
  /** Whether metadata.generation is maintained: it starts at 1, and is incremented whenever the spec changes. */
  readonly generation?: boolean;
  readonly scale?: ScaleAccessors<T>;
  readonly subresources?: readonly Subresource[];
  /** The supported verbs (default: all). For example, a Binding can only be created. */
  readonly verbs?: readonly string[];
  /** The validation rule for metadata.name (default: "subdomain", RFC 1123). */
  readonly nameRule?: NameRule;
  /**
   * If true, this kind is a fallback: it stops being served when an APIService delegates its group version to an
   * extension API server.
   */
  readonly isFallback?: boolean;
  /** Objects expire this long after their last write. Events use this. */
  readonly timeToLiveSeconds?: number;
  readonly columns: readonly Column<T>[];
  /** Field selectors beyond metadata.name and metadata.namespace. */
  readonly selectableFields?: Readonly<Record<string, FieldGetter<T>>>;
  /** Replaces the default type check, for kinds that `schema` cannot fully describe. Throws TypeMismatch. */
  check?(value: unknown, options?: CheckOptions): CheckResult<T>;
  /**
   * The default grace period for DELETE requests. If there is none, the object is deleted immediately, whatever grace
   * period the request has.
   */
  gracePeriodSeconds?(object: Observed<T>): number | undefined;
  /**
   * Applies Kubernetes' defaults in place, after decoding a create, update or patch. This hook and those below must not
   * replace the `metadata` object, because the registry holds a reference to it.
   */
  defaults?(object: T): void;
  /** Modifies a new object before validation, to reset fields that users may not set. */
  prepareForCreate?(object: T): void;
  /** Modifies an updated object before validation, to restore fields that users may not change. */
  prepareForUpdate?(object: T, old: Observed<T>, nowMs?: number): void;
  /** Modifies an object that a DELETE request marks for deletion. */
  prepareForDelete?(object: T, nowMs: number): void;
  /** Like `prepareForUpdate`, for writes to /status, which must not change the rest of the object. */
  prepareForStatusUpdate?(object: T, old: Observed<T>, nowMs: number): void;
  /** Kind-specific validation, after the type and metadata checks. On update, `context.old` is set. */
  validate?(object: T, context: ValidationContext<T>): FieldError[];
  /** Kind-specific validation for writes to /status. */
  validateStatus?(object: T, context: ValidationContext<T>): FieldError[];
  /** Warning headers for values that are valid but discouraged. `old` is absent on create. */
  warnings?(object: T, old?: Observed<T>): string[];
  /**
   * If true, an update returns warnings only if it changes the generation. A metadata-only update then does not repeat
   * the warnings.
   */
  readonly warnsOnlyOnGenerationChange?: boolean;
  /** If set, a completed DELETE returns the deleted object instead of a Status. */
  readonly returnsDeletedObject?: true;
  /**
   * Setting this field has two effects on a DELETE that specifies no propagation policy: the object's dependents are
   * orphaned, and the client gets this text as a warning. Use "" to orphan without a warning.
   */
  readonly orphanByDefaultWarning?: string;
  /** Returns the reason why the object may not be deleted (the text after `is forbidden: `), or undefined if it may. */
  deleteForbiddenReason?(object: Observed<T>): string | undefined;
}

/** The verbs of a subresource that passes any HTTP method through. */
export const connectVerbs: readonly string[] = ["create", "delete", "get", "patch", "update"];

interface ScaleAccessors<T> {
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

/**
 * Whether this is the resource's primary version: the storage version, or `controllerVersion` if that is set. Code that
 * iterates over all objects uses only primary versions, so that it visits each object once.
 */
export function isPrimaryVersion({ apiVersion, versions }: AnyKind): boolean {
  return versions === undefined || (versions.controllerVersion ?? versions.storedVersion) === apiVersion;
}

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
