/** The -l flag of the commands that read manifests. */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { Manifest } from "../../apps/model/objects/manifest.ts";
import { describeError } from "../../env/log.ts";
import { matchesLabels, parseLabelSelector } from "../../kinds/meta/label_selector.ts";
import { isRecord } from "../../lib/record.ts";

/** The -l option. A blank selector, which matches every object, is normalized to "". */
export const manifestSelectorOption = new Option(
  "-l, --selector <query>",
  "Use only the objects with these labels, such as app=web,tier!=test",
).argParser((text: string): string => {
  try {
    return parseLabelSelector(text).length === 0 ? "" : text;
  } catch (error) {
    throw new InvalidArgumentError(`It must be a label selector: ${describeError(error)}.`);
  }
});

/**
 * Throws if an object has `items` although its kind does not end in "List". kubectl treats such an object as a list and
 * applies its items, but Wherry does not. Without this check, --prune would consider the items removed and delete them
 * from the cluster. A custom resource may define its own `items` field, so it is rejected only if that field contains
 * Kubernetes objects.
 */
export function rejectItemsOnNonList({ source, kind, name, object: { items } }: Manifest): void {
  const isObject = (item: unknown) => isRecord(item) && item.kind !== undefined && item.metadata !== undefined;
  if (Array.isArray(items) && (kind.custom === undefined || items.some(isObject)))
    throw new Error(`error validating "${source}": ${kind.kind} "${name}" has items. For a list, write kind: List`);
}

/**
 * Throws if an object's labels or annotations are malformed. Without this check, a label with an unquoted number would
 * not match -l. The object would be skipped without an error, and --prune would then delete it from the cluster.
 */
export function validateLabelsAndAnnotations({ source, kind, name, object }: Manifest): void {
  const isText = (value: unknown) => value === null || typeof value === "string";
  for (const field of ["labels", "annotations"] as const) {
    const map: unknown = object.metadata?.[field] ?? {};
    if (!isRecord(map) || !Object.values(map).every(isText))
      throw new Error(
        `error validating "${source}": metadata.${field} of ${kind.kind} "${name}" must be a map of strings. Put numbers and booleans in quotes`,
      );
  }
}

export function filterManifests(manifests: readonly Manifest[], selector: string): Manifest[] {
  const requirements = parseLabelSelector(selector);
  return manifests.filter(({ object }) => matchesLabels(requirements, object.metadata?.labels ?? undefined));
}
