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

/** What is about to happen to an object. */
export interface AdmissionRequest {
  /** Of the resource in the URL: "pods" also where a subresource is meant. */
  readonly kind: AnyKind;
  /** Only where a webhook or policy sees another version of the resource: that in the URL (request_versions.ts). */
  readonly requestKind?: AnyKind;
  readonly operation: "CREATE" | "UPDATE" | "DELETE" | "CONNECT";
  readonly subresource: string | undefined;
  /** What `object` and `old` are, where the subresource has a kind of its own (Scale, Binding, PodExecOptions). */
  readonly objectKind?: GroupVersionKind;
  readonly namespace: string | undefined;
  readonly name: string;
  readonly identity: Identity;
  readonly dryRun: boolean;
  /** What the client said beside the object: the fields of CreateOptions, UpdateOptions or DeleteOptions. */
  readonly options?: Readonly<Record<string, unknown>>;
  /** Absent for DELETE. `mutate` may change it, in place. */
  readonly object: ApiObject | undefined;
  /** Absent for CREATE and CONNECT. */
  readonly old: StoredObject | undefined;
  /**
   * What the decision rests on: compared in the transaction that writes the object. When one does not hold any more, admission
   * is asked again; so a plugin must give the same answer to an object that it has already changed.
   */
  readonly conditions: Compare[];
  /** Texts for the client; one that is there already is not said twice. */
  readonly warnings: string[];
  /** For the audit log, by "DOMAIN/KEY". */
  readonly auditAnnotations: Map<string, string>;
  /** Set by a plugin whose change others should see: all `mutate` run once more, with `again` true. */
  readonly reinvocation: { wanted: boolean; again: boolean };
}

/** Both steps reject with StatusError to refuse the request. All `mutate` run before any `validate`. */
export interface AdmissionPlugin {
  readonly name: string;
  mutate?(request: AdmissionRequest): void | Promise<void>;
  validate?(request: AdmissionRequest): void | Promise<void>;
}

type Given = "identity" | "namespace" | "warnings" | "auditAnnotations" | "conditions" | "reinvocation";

/** `subject`: who asks, and where. */
export function admissionRequest(
  { identity, namespace, auditAnnotations = new Map() }: AdmissionSubject,
  about: Omit<AdmissionRequest, Given> & Partial<Pick<AdmissionRequest, "warnings">>,
): AdmissionRequest {
  const reinvocation = { wanted: false, again: false };
  return { warnings: [], ...about, identity, namespace, auditAnnotations, conditions: [], reinvocation };
}

interface AdmissionSubject {
  readonly identity: Identity;
  readonly namespace: string | undefined;
  readonly auditAnnotations?: Map<string, string> | undefined;
}

export async function mutate(plugins: readonly AdmissionPlugin[], request: AdmissionRequest): Promise<void> {
  await mutateOnce(plugins, request);
  if (!request.reinvocation.wanted) return;
  request.reinvocation.again = true;
  await mutateOnce(plugins, request);
}

async function mutateOnce(plugins: readonly AdmissionPlugin[], request: AdmissionRequest): Promise<void> {
  for (const plugin of plugins) {
    const waiting = plugin.mutate?.(request);
    // Most have nothing to wait for, and every write passes here.
    if (waiting) await waiting;
  }
}

export async function validate(plugins: readonly AdmissionPlugin[], request: AdmissionRequest): Promise<void> {
  for (const plugin of plugins) {
    const waiting = plugin.validate?.(request);
    if (waiting) await waiting;
  }
}

/** Kubernetes' form of a plugin's refusal: `pods "web" is forbidden: WHY`. */
export function admissionForbidden(
  { kind, name, object }: Pick<AdmissionRequest, "kind" | "name" | "object">,
  why: string,
  causes?: StatusDetails["causes"],
): StatusError {
  const shown = name || object?.metadata.name || object?.metadata.generateName || "Unknown";
  return new StatusError(403, "Forbidden", `${qualifiedResource(kind)} ${JSON.stringify(shown)} is forbidden: ${why}`, {
    name: shown,
    group: kind.group,
    kind: kind.plural,
    ...(causes === undefined ? {} : { causes }),
  });
}
