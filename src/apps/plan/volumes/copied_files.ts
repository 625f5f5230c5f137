/**
 * Earlier releases copied mounted files into ConfigMaps. Moving them to Secrets changes the pod template, so a workload
 * keeps its ConfigMaps until it changes for another reason.
 */
import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { filesAnnotation } from "../../compose/service/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { findByKindAndName, isKind, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";

/** The length of a ConfigMap's digest in the pod's annotation. Other digests are shorter. */
const configMapDigestLength = 16;

const templateOf = (workload: unknown) => fieldOf(workload, "spec", "template");

/** Returns the values of a Secret or a ConfigMap in base64. */
export function encodedFilesOf({ kind, data, binaryData }: AnyObject): Record<string, unknown> {
  const entries = Object.entries(isRecord(data) ? data : {}).map(([key, value]) => [
    key,
    kind === "Secret" ? value : Buffer.from(String(value)).toString("base64"),
  ]);
  return { ...Object.fromEntries(entries), ...(isRecord(binaryData) ? binaryData : {}) };
}

interface LegacyWorkload {
  readonly workload: Manifest;
  readonly appliedTemplate: unknown;
  /** The ConfigMaps, by the Secret that each stands in for. */
  readonly configMaps: ReadonlyMap<Manifest, Manifest>;
}

/** `finish` makes the planner's other changes to the pod templates. */
export function withRunningConfigMaps(
  observed: ClusterSnapshot,
  bundle: Bundle,
  finish: (bundle: Bundle) => Bundle,
): Bundle {
  if (bundle.project === undefined) return bundle;
  const candidates = bundle.manifests
    .filter(isTopLevelWorkload)
    .flatMap((one) => legacyFormOf(observed, bundle, one) ?? []);
  if (candidates.length === 0) return bundle;
  const finished = finish(withLegacyWorkloads(bundle, candidates)).manifests;
  const isUnchanged = ({ workload, appliedTemplate }: LegacyWorkload) =>
    equalJson(
      templateOf(finished.find((one) => one.originalObject === workload.originalObject)?.object),
      appliedTemplate,
    );
  return withLegacyWorkloads(bundle, candidates.filter(isUnchanged));
}

function withLegacyWorkloads(bundle: Bundle, legacy: readonly LegacyWorkload[]): Bundle {
  const replaced = bundle.manifests.map(
    (one) => legacy.find(({ workload }) => workload.originalObject === one.originalObject)?.workload ?? one,
  );
  const manifests = replaced.flatMap((one) => {
    const configMap = legacy.map(({ configMaps }) => configMaps.get(one)).find(Boolean);
    if (configMap === undefined) return [one];
    return replaced.some(({ object }) => referencesObject(object, one.object)) ? [one, configMap] : [configMap];
  });
  return { ...bundle, manifests };
}

/** Returns the workload with the ConfigMaps that it runs with, if it has any and they hold the same files. */
function legacyFormOf({ objects }: ClusterSnapshot, bundle: Bundle, manifest: Manifest): LegacyWorkload | undefined {
  const { kind, namespace, name } = manifest;
  const appliedTemplate = templateOf(lastApplied(findByKindAndName(objects, kind.kind, namespace, name)?.object ?? {}));
  const object = structuredClone(manifest.object);
  const configMaps = new Map<Manifest, Manifest>();
  for (const volume of listAt(templateOf(object), "spec", "volumes").filter(isRecord)) {
    const appliedVolume = listAt(appliedTemplate, "spec", "volumes").find(
      (one) => fieldOf(one, "name") === volume.name,
    );
    const live = findByKindAndName(
      objects,
      "ConfigMap",
      namespace,
      String(fieldOf(appliedVolume, "configMap", "name")),
    );
    const secret = bundle.manifests.find(
      (one) => isKind(one, "Secret") && one.name === fieldOf(volume, "secret", "secretName"),
    );
    const applied = live && lastApplied(live.object);
    if (live === undefined || applied === undefined || secret === undefined) continue;
    if (!equalJson(encodedFilesOf(anyObject(applied)), secret.object.data)) return undefined;
    configMaps.set(secret, { ...secret, kind: live.kind, name: live.name, object: anyObject(applied) });
    volume.configMap = { name: live.name, items: fieldOf(volume, "secret", "items") };
    Reflect.deleteProperty(volume, "secret");
  }
  const annotations = fieldOf(templateOf(object), "metadata", "annotations");
  if (configMaps.size === 0 || !isRecord(annotations)) return undefined;
  const appliedDigests = String(fieldOf(appliedTemplate, "metadata", "annotations", filesAnnotation)).split("-");
  annotations[filesAnnotation] = String(annotations[filesAnnotation])
    .split("-")
    .map((digest, at) => (appliedDigests[at]?.length === configMapDigestLength ? appliedDigests[at] : digest))
    .join("-");
  return { workload: { ...manifest, object }, appliedTemplate, configMaps };
}
