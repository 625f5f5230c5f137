import type { AnyKind, Kind, KubeObject, Observed } from "../kind.ts";
import { validateMetadata, validateMetadataUpdate } from "../meta/metadata_validation.ts";
import type { FieldError } from "../meta/status_error.ts";
import { checkObject } from "./check.ts";

const nowMs = Date.parse("2026-11-23T22:00:00Z");
const serverSetMetadata = { uid: "u", resourceVersion: "1", creationTimestamp: "2026-11-23T21:55:00Z" };

const formatErrors = (errors: readonly FieldError[]) => errors.map(({ field, message }) => `${field}: ${message}`);

type Body = Readonly<Record<string, unknown>>;

function buildObject<T extends KubeObject>(kind: Kind<T>, body: Body): T {
  const metadata = { name: "web", ...(kind.namespaced ? { namespace: "default" } : {}), ...Object(body.metadata) };
  const object = structuredClone(checkObject(kind, { ...body, metadata }).object);
  kind.defaults?.(object);
  return object;
}

/** The object as it would be stored after a create. */
export function storedObject<T extends KubeObject>(kind: Kind<T>, body: Body): Observed<T> {
  const object = buildObject(kind, body);
  kind.prepareForCreate?.(object);
  Object.assign(object, { metadata: { ...object.metadata, ...serverSetMetadata } });
  // Safe cast: the object now has the metadata that Observed requires.
  return object as Observed<T>;
}

/** The validation errors of a create, each as "FIELD: MESSAGE". */
export function problemsOnCreate(kind: AnyKind, body: Body): string[] {
  const object = buildObject(kind, body);
  kind.prepareForCreate?.(object);
  return formatErrors([
    ...validateMetadata(kind, object.metadata ?? {}),
    ...(kind.validate?.(object, { nowMs }) ?? []),
  ]);
}

/** The validation errors of an update from `before` to `after`. */
export function problemsOnUpdate(kind: AnyKind, before: Body, after: Body): string[] {
  const { object, old } = simulateUpdate(kind, before, after);
  const metadataErrors = validateMetadataUpdate(object.metadata ?? {}, old.metadata);
  return formatErrors([...metadataErrors, ...(kind.validate?.(object, { old, nowMs }) ?? [])]);
}

/** Returns the object that an update from `before` to `after` would store, and the old object that it would replace. */
export function simulateUpdate<T extends KubeObject>(
  kind: Kind<T>,
  before: Body,
  after: Body,
): { object: T; old: Observed<T> } {
  const old = storedObject(kind, before);
  const object = buildObject(kind, after);
  const created = buildObject(kind, before);
  kind.prepareForCreate?.(created);
  const generation = created.metadata?.generation;
  Object.assign(object, {
    metadata: { ...object.metadata, ...serverSetMetadata, ...(generation ? { generation } : {}) },
  });
  kind.prepareForUpdate?.(object, old);
  return { object, old };
}

/**
 * The validation errors of a status update. The old object is `body` with `oldStatus`. The new object is `body` with
 * the top-level fields of `changes`.
 */
export function problemsOnStatusUpdate(kind: AnyKind, body: Body, oldStatus: Body, changes: Body): string[] {
  const old: Observed<KubeObject> = Object.assign(structuredClone(storedObject(kind, body)), { status: oldStatus });
  const object = Object.assign(buildObject(kind, body), changes);
  Object.assign(object, { metadata: { ...object.metadata, ...serverSetMetadata } });
  return formatErrors(kind.validateStatus?.(object, { old, nowMs }) ?? []);
}
