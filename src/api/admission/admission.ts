import type { AnyKind } from "../../kinds/kind.ts";
import { qualifiedResource, type StatusDetails, StatusError } from "../../kinds/meta/status_error.ts";
import type { Compare } from "../../store/store.ts";
import type { Identity } from "../core.ts";
import type { ApiObject, StoredObject } from "../registry/object.ts";

export interface GroupVersionKind {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}

/** A request as admission plugins see it. */
export interface AdmissionRequest {
  /** The kind of the resource in the URL. For a subresource, it is the parent's kind. */
  readonly kind: AnyKind;
  /**
   * The kind that the client originally requested. Set only if the request was converted to another API version for a
   * webhook or policy. `kind` is then the converted version. See request_versions.ts.
   */
  readonly requestKind?: AnyKind;
  readonly operation: "CREATE" | "UPDATE" | "DELETE" | "CONNECT";
  readonly subresource: string | undefined;
  /** The kind of `object` and `old`, if the subresource has a separate kind (Scale, Binding, PodExecOptions). */
  readonly objectKind?: GroupVersionKind;
  readonly namespace: string | undefined;
  readonly name: string;
  readonly identity: Identity;
  readonly dryRun: boolean;
  /** The fields of the request's CreateOptions, UpdateOptions or DeleteOptions. */
  readonly options?: Readonly<Record<string, unknown>>;
  /** The new object. Absent for DELETE. `mutate` may modify the object in place. */
  readonly object: ApiObject | undefined;
  /** The stored object before this request. Absent for CREATE and CONNECT. */
  readonly old: StoredObject | undefined;
  /**
   * Preconditions for the write's transaction, like etcd's compares. A plugin that bases its decision on stored data
   * adds a check here that the data has not changed. If a check fails, admission runs again, so plugins must be
   * idempotent.
   */
  readonly storeComparisons: Compare[];
  /** Warnings for the client. Duplicates are removed later. */
  readonly warnings: string[];
  /** Annotations for the audit log, keyed by "DOMAIN/KEY". */
  readonly auditAnnotations: Map<string, string>;
  /**
   * A plugin sets `isRequested` to request a second pass of all `mutate` steps, so that other plugins see its change.
   * `isSecondPass` is true during the second pass.
   */
  readonly reinvocation: { isRequested: boolean; isSecondPass: boolean };
}

/**
 * An admission plugin. `mutate` and `validate` deny a request by throwing StatusError. All plugins' `mutate` steps run
 * before any `validate` step.
 */
export interface AdmissionPlugin {
  readonly name: string;
  mutate?(request: AdmissionRequest): void | Promise<void>;
  validate?(request: AdmissionRequest): void | Promise<void>;
}

type PrefilledField = "identity" | "namespace" | "warnings" | "auditAnnotations" | "storeComparisons" | "reinvocation";

/** Builds an AdmissionRequest for the given user and namespace. */
export function admissionRequest(
  { identity, namespace, auditAnnotations = new Map() }: AdmissionSubject,
  fields: Omit<AdmissionRequest, PrefilledField> & Partial<Pick<AdmissionRequest, "warnings">>,
): AdmissionRequest {
  const reinvocation = { isRequested: false, isSecondPass: false };
  return { warnings: [], ...fields, identity, namespace, auditAnnotations, storeComparisons: [], reinvocation };
}

interface AdmissionSubject {
  readonly identity: Identity;
  readonly namespace: string | undefined;
  readonly auditAnnotations?: Map<string, string> | undefined;
}

export async function mutate(plugins: readonly AdmissionPlugin[], request: AdmissionRequest): Promise<void> {
  await mutateOnce(plugins, request);
  if (!request.reinvocation.isRequested) return;
  request.reinvocation.isSecondPass = true;
  await mutateOnce(plugins, request);
}

async function mutateOnce(plugins: readonly AdmissionPlugin[], request: AdmissionRequest): Promise<void> {
  for (const plugin of plugins) {
    const promise = plugin.mutate?.(request);
    // Avoid an await for synchronous plugins, because every write runs this loop.
    if (promise) await promise;
  }
}

export async function validate(plugins: readonly AdmissionPlugin[], request: AdmissionRequest): Promise<void> {
  for (const plugin of plugins) {
    const promise = plugin.validate?.(request);
    if (promise) await promise;
  }
}

/** A plugin's denial in Kubernetes' format: `pods "web" is forbidden: REASON`. */
export function admissionForbidden(
  { kind, name, object }: Pick<AdmissionRequest, "kind" | "name" | "object">,
  why: string,
  causes?: StatusDetails["causes"],
): StatusError {
  const displayName = name || object?.metadata.name || object?.metadata.generateName || "Unknown";
  return new StatusError(
    403,
    "Forbidden",
    `${qualifiedResource(kind)} ${JSON.stringify(displayName)} is forbidden: ${why}`,
    {
      name: displayName,
      group: kind.group,
      kind: kind.plural,
      ...(causes === undefined ? {} : { causes }),
    },
  );
}
