/**
 * Finds the workloads that must restart because a rollback changes their ConfigMaps or Secrets. Kubernetes does not
 * restart pods for such a change. This module does no I/O.
 */

import { fieldOf } from "../../../lib/record.ts";
import { envOf, envSourcesOf } from "../../model/objects/fields.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { podTemplateOf, referencesObject } from "../../model/objects/usage.ts";
import { containersOf, findByKindAndName, isKind } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { decodedDataOf, keyReferenceOf } from "../../model/record/variables.ts";

export const isConfigMapOrSecret = (one: LiveObject): boolean => isKind(one, "ConfigMap", "Secret");

/** `liveObjects` must include the workloads, ConfigMaps and Secrets. */
export function workloadsWithChangedConfig(
  manifests: readonly Manifest[],
  liveObjects: readonly LiveObject[],
): Manifest[] {
  const liveOf = ({ kind, namespace, name }: Manifest) => findByKindAndName(liveObjects, kind.kind, namespace, name);
  const changes = manifests
    .filter(isConfigMapOrSecret)
    .map((config) => ({ config, keys: changedKeys(config, liveOf(config)) }));
  return manifests
    .filter((one) => isKind(one, "Deployment", "StatefulSet", "DaemonSet") && liveOf(one) !== undefined)
    .filter((workload) => changes.some(({ config, keys }) => keys.length > 0 && readsAnyKey(workload, config, keys)));
}

/**
 * Returns the keys whose values the rollback changes. Keys that another client has added are ignored, because an apply
 * keeps them.
 */
function changedKeys({ object }: Manifest, { object: live = {} }: Partial<LiveObject> = {}): string[] {
  const restored = decodedDataOf(object);
  const current = decodedDataOf(live);
  const keys = [...restored.keys(), ...decodedDataOf(lastApplied(live) ?? {}).keys()];
  return keys.filter((key) => restored.get(key) !== current.get(key));
}

function readsAnyKey({ object }: Manifest, config: Manifest, keys: readonly string[]): boolean {
  const containers = containersOf(object).map((container) => ({
    envFrom: envSourcesOf(container),
    env: envOf(container).filter((variable) => keys.includes(keyReferenceOf(variable)?.key ?? "")),
  }));
  const spec = { containers, volumes: podTemplateOf(object)?.spec.volumes };
  return referencesObject({ ...object, apiVersion: "v1", kind: "Pod", spec }, config.object);
}

/** Whether the workload's controller replaces the pods when their template changes. */
export const replacesPodsOnUpdate = ({ object }: Manifest): boolean =>
  fieldOf(object, "spec", "updateStrategy", "type") !== "OnDelete";
