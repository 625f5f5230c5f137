import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { canonicalJson } from "../../lib/json/fields.ts";
import { keyOf, refOf } from "../model/objects/manifest.ts";
import type { ClusterSnapshot, Plan } from "../plan/facts/plan.ts";
import type { Change } from "../plan/facts/preview_types.ts";

/**
 * Returns a hash of what a user saw in a deploy preview, so that an apply can detect an outdated preview. The hash
 * covers the manifests and the current values of the fields that would be overwritten. It omits status, values that
 * the server allocates differently in each dry run, and the hazards, each of which needs its own confirmation.
 */
export function digestOf({ objects }: ClusterSnapshot, { steps }: Plan, changes: readonly Change[]): string {
  const live = new Map(objects.map((one) => [keyOf(refOf(one)), one.object.metadata]));
  const plannedWrites = changes
    // Leave out the objects that the apply does not write: unchanged objects, and orphans (removed from the files, but
    // kept in the cluster). Also leave out Namespaces. The apply creates them before it checks this hash, so their
    // action would no longer match the preview.
    .filter(({ action, object }) => !/^(unchanged|orphan)$/.test(action) && object.kind !== "Namespace")
    // A Job that only runs again overwrites nothing, and a pull can decide that after the preview.
    .filter(({ object, action, fields }) => object.kind !== "Job" || action !== "replace" || fields.length > 0)
    .map(({ object, action, fields }) => {
      const { uid, resourceVersion } = live.get(keyOf(object)) ?? {};
      // For these kinds, also hash the resourceVersion, because `fields` masks Secret values and truncates long
      // strings.
      const version = /^(Secret|ConfigMap)$/.test(object.kind) ? resourceVersion : undefined;
      return [keyOf(object), action, uid, version, fields.map(({ path, before }) => [path, before])];
    });
  const manifestTexts = steps.flatMap((step) => (step.type === "apply" ? [canonicalJson(step.manifest.object)] : []));
  const text = canonicalJson([manifestTexts.sort(), plannedWrites.map(canonicalJson).sort()]);
  return bytesToHex(sha256(new TextEncoder().encode(text)));
}
