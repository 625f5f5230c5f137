/**
 * Computes a Node's labels and taints from `--node-label` and `--node-taint`. A label or taint that comes from a flag
 * is called "declared", and is recorded in an annotation. If a flag is dropped later, the annotation shows what to
 * remove. Labels and taints that an administrator set are kept. Does no I/O.
 */

import type { Node } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { declaredTaintsAnnotation, declaredTaintsOf, taintText } from "../../wherry_api/node/declared_taints.ts";
import type { NodeSettings } from "../node_settings.ts";

const declaredLabelsAnnotation = "wherry.io/node-labels";

type StringMap = Readonly<Record<string, string>>;

export function declaredMetadata(
  node: DeepReadonly<Node>,
  settings: Pick<NodeSettings, "labels" | "taints">,
  isServer: boolean,
) {
  const { labels: oldLabels = {}, annotations: oldAnnotations = {}, resourceVersion } = node.metadata ?? {};
  const labels = {
    ...(isServer ? { [controlPlaneLabel]: "" } : {}),
    ...omitKeys(oldLabels, oldAnnotations[declaredLabelsAnnotation]?.split(",") ?? []),
    ...settings.labels,
  };

  const oldTaints = node.spec?.taints ?? [];
  const previouslyDeclared = declaredTaintsOf(node);
  const flagTaints = settings.taints.map(taintText);
  const keptTaints = oldTaints.filter(
    (taint) => !previouslyDeclared.includes(taintText(taint)) || flagTaints.includes(taintText(taint)),
  );
  const addedTaints = settings.taints.filter(
    ({ key, effect }) => !keptTaints.some((it) => it.key === key && it.effect === effect),
  );
  const taints = [...keptTaints, ...addedTaints].map((taint) => ({ ...taint }));
  const resultingTaints = taints.map(taintText);
  const taintsToRecord = flagTaints.filter(
    (text) => previouslyDeclared.includes(text) || addedTaints.map(taintText).includes(text),
  );

  const annotationEntries = [
    [declaredLabelsAnnotation, Object.keys(settings.labels).sort().join()],
    [declaredTaintsAnnotation, taintsToRecord.sort().join()],
  ] as const;
  const annotations = {
    ...omitKeys(oldAnnotations, [declaredLabelsAnnotation, declaredTaintsAnnotation]),
    ...Object.fromEntries(annotationEntries.filter(([, text]) => text !== "")),
  };

  const metadataPatch = {
    labels: mergePatchOf(oldLabels, labels),
    annotations: mergePatchOf(oldAnnotations, annotations),
  };
  const hasSameTaints = addedTaints.length === 0 && keptTaints.length === oldTaints.length;
  const isSame = hasSameTaints && Object.values(metadataPatch).every((part) => Object.keys(part).length === 0);
  return {
    labels,
    annotations,
    taints,
    /**
     * Declared taints that are not applied, because an administrator has set a taint with the same key and effect but a
     * different value.
     */
    conflictingTaints: flagTaints.filter((text) => !resultingTaints.includes(text)),
    /**
     * The labels and taints to remove, because they were declared by the flags of an earlier run but not by the current
     * flags.
     */
    removed: {
      labels: Object.keys(oldLabels).filter((key) => !Object.hasOwn(labels, key)),
      taints: oldTaints.map(taintText).filter((text) => !resultingTaints.includes(text)),
    },
    /** A merge patch with a resourceVersion precondition, or undefined if the Node is already up to date. */
    patch: isSame ? undefined : { metadata: { resourceVersion, ...metadataPatch }, spec: { taints } },
  };
}

function omitKeys(all: StringMap, keys: readonly string[]): StringMap {
  return Object.fromEntries(Object.entries(all).filter(([key]) => !keys.includes(key)));
}

function mergePatchOf(before: StringMap, after: StringMap): Record<string, string | null> {
  const keys = Object.keys({ ...before, ...after }).filter((key) => before[key] !== after[key]);
  return Object.fromEntries(keys.map((key) => [key, Object.hasOwn(after, key) ? (after[key] ?? null) : null]));
}
