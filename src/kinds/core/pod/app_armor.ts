/**
 * Supports Kubernetes' legacy AppArmor annotations, which predate the `appArmorProfile` field. An annotation is still
 * accepted, and is copied to the field.
 */

import { type FieldError, forbiddenValue, invalidValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { AppArmorProfile } from "./container.ts";
import type { PodSpec } from "./spec.ts";

export const appArmorAnnotationPrefix = "container.apparmor.security.beta.kubernetes.io/";
const localhostPrefix = "localhost/";

/** Parses an annotation value into a profile. Returns undefined if the value is not a valid profile name. */
export function profileOfAnnotation(value: string): AppArmorProfile | undefined {
  if (value === "" || value === "runtime/default") return { type: "RuntimeDefault" };
  if (value === "unconfined") return { type: "Unconfined" };
  if (!value.startsWith(localhostPrefix)) return undefined;
  return { type: "Localhost", localhostProfile: value.slice(localhostPrefix.length) };
}

const sameProfile = (a: DeepReadonly<AppArmorProfile> | undefined, b: DeepReadonly<AppArmorProfile> | undefined) =>
  a?.type === b?.type && a?.localhostProfile === b?.localhostProfile;

const containersOf = <T>({
  initContainers = [],
  containers,
}: {
  initContainers?: readonly T[] | undefined;
  containers: readonly T[];
}) => [...initContainers, ...containers];

/**
 * Copies each annotation to its container's `appArmorProfile`. A container is skipped if it already sets that field, or
 * if it inherits the same profile from the pod.
 */
export function applyAppArmorAnnotations(spec: PodSpec, annotations: Readonly<Record<string, string>> = {}): void {
  for (const container of containersOf(spec)) {
    const value = annotations[appArmorAnnotationPrefix + container.name];
    if (value === undefined || container.securityContext?.appArmorProfile !== undefined) continue;
    const profile = profileOfAnnotation(value);
    if (profile === undefined || sameProfile(profile, spec.securityContext?.appArmorProfile)) continue;
    container.securityContext = { ...container.securityContext, appArmorProfile: profile };
  }
}

export function validateAppArmorAnnotations(
  spec: DeepReadonly<PodSpec>,
  annotations: Readonly<Record<string, string>> = {},
): FieldError[] {
  const errors: FieldError[] = [];
  for (const [key, value] of Object.entries(annotations)) {
    if (!key.startsWith(appArmorAnnotationPrefix)) continue;
    const name = key.slice(appArmorAnnotationPrefix.length);
    const path = `metadata.annotations[${key}]`;
    const container = containersOf(spec).find((candidate) => candidate.name === name);
    const profile = profileOfAnnotation(value);
    if (container === undefined) errors.push(invalidValue(path, name, "container not found"));
    if (profile === undefined) errors.push(invalidValue(path, value, `invalid AppArmor profile name: "${value}"`));
  }
  for (const field of ["initContainers", "containers"] as const)
    for (const [index, { name, securityContext }] of (spec[field] ?? []).entries()) {
      const annotation = annotations[appArmorAnnotationPrefix + name];
      const profile = annotation === undefined ? undefined : profileOfAnnotation(annotation);
      const fieldProfile = securityContext?.appArmorProfile;
      if (profile === undefined || fieldProfile === undefined || profile.type === fieldProfile.type) continue;
      const path = `spec.${field}[${index}].securityContext.appArmorProfile.type`;
      errors.push(forbiddenValue(path, "apparmor type in annotation and field must match"));
    }
  return errors;
}
