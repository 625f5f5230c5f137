/**
 * Replaces the names of nodes in an object: in its pod specs, and in the documents from which a later deploy, start or
 * rollback would bring the old names back. Pure.
 */

import { lastAppliedAnnotation } from "../../../apps/model/patch/last_applied.ts";
import { recordKey, recordLabel, releasesKey } from "../../../apps/model/record/keys.ts";
import { withChangedContent } from "../../../apps/model/releases/content.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { lastImagesAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import type { AnyRecord } from "../../backup/restored_objects.ts";
import { mappedNode } from "./node_map.ts";
import { hostNameLabel, withMappedPodSpecs } from "./pod_specs.ts";
import { type NodeMapLookup, repinnedFields } from "./repin.ts";

/** Replaces each `node` field. Only for Wherry's own documents, in which no user chooses a key. */
function withNodeFields(value: unknown, nodeMapFor: NodeMapLookup): unknown {
  if (Array.isArray(value)) return value.map((each) => withNodeFields(each, nodeMapFor));
  if (!isRecord(value)) return value;
  const { node, path } = value;
  if (typeof node !== "string")
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, withNodeFields(each, nodeMapFor)]));
  // A bind mount follows the pods that mount it.
  const volumes = typeof path === "string" ? [{ name: "", hostPath: { path } }] : [];
  const nodeMap = nodeMapFor({ containers: [], nodeSelector: { [hostNameLabel]: node }, volumes });
  return { ...value, node: mappedNode(nodeMap, node) ?? node };
}

/** Applies `change` to the JSON texts under `keys`. A text that is damaged or unaffected keeps its bytes. */
function withChangedJson(texts: AnyRecord, keys: readonly string[], change: (value: unknown) => unknown): AnyRecord {
  const changed = keys.flatMap((key) => {
    try {
      const value: unknown = JSON.parse(String(texts[key]));
      const text = JSON.stringify(change(value));
      return text === JSON.stringify(value) ? [] : [[key, text]];
    } catch {
      return [];
    }
  });
  return { ...texts, ...Object.fromEntries(changed) };
}

export function withNodeNames(original: AnyRecord, nodeMapFor: NodeMapLookup): AnyRecord {
  const inFields = (value: unknown) => withNodeFields(value, nodeMapFor);
  const inPodSpecs = (value: unknown) =>
    isRecord(value)
      ? withMappedPodSpecs(value, (spec) => ({ ...spec, ...repinnedFields(spec, nodeMapFor(spec)) }) as PodSpec)
      : value;
  const object: Record<string, unknown> = Object.assign({}, inPodSpecs(original));
  const { metadata, data } = object;
  if (isRecord(metadata) && isRecord(metadata.annotations)) {
    const annotations = { ...withChangedJson(metadata.annotations, [lastAppliedAnnotation], inPodSpecs) };
    const selectedNode = mappedNode(
      nodeMapFor({ containers: [] }),
      String(annotations[volumeAnnotations.selectedNode]),
    );
    if (selectedNode !== undefined) annotations[volumeAnnotations.selectedNode] = selectedNode;
    object.metadata = { ...metadata, annotations: withChangedJson(annotations, [lastImagesAnnotation], inFields) };
  }
  // The data of a ControllerRevision is a part of its StatefulSet or DaemonSet.
  if (isRecord(data) && isRecord(data.spec)) object.data = inPodSpecs(data);
  if (isRecord(data) && fieldOf(metadata, "labels", recordLabel) !== undefined)
    object.data = withChangedJson(data, [recordKey, releasesKey], inFields);
  return withChangedContent(object, (content) => ({
    ...content,
    objects: content.objects.map(inPodSpecs),
    services: content.services.map((service) => ({ ...service, mounts: inFields(service.mounts) })),
    definition:
      isRecord(content.definition) && content.definition.origin !== undefined
        ? { ...content.definition, origin: inFields(content.definition.origin) }
        : content.definition,
  }));
}

/** Also changes where a volume was. A restore does that for live volumes when their data is back. */
export function deletedWithNodeNames(original: AnyRecord, nodeMapFor: NodeMapLookup): AnyRecord {
  const object = { ...withNodeNames(original, nodeMapFor) };
  const renamed = (node: string) => mappedNode(nodeMapFor({ containers: [] }), node) ?? node;
  const { metadata, spec } = object;
  if (isRecord(metadata) && isRecord(metadata.annotations)) {
    const keys = Object.keys(metadata.annotations).filter(
      (key) => /\bwherry\.io\//.test(key) && key !== lastImagesAnnotation,
    );
    const inRoles = (value: unknown) => withChangedFields(value, ["node", "holder", "standby"], renamed);
    object.metadata = { ...metadata, annotations: withChangedJson(metadata.annotations, keys, inRoles) };
  }
  if (isRecord(spec) && spec.nodeAffinity !== undefined)
    object.spec = { ...spec, nodeAffinity: withChangedFields(spec.nodeAffinity, ["values"], renamed) };
  return object;
}

/** Applies `change` to the strings, and lists of strings, under `keys` at any depth. */
function withChangedFields(
  value: unknown,
  keys: readonly string[],
  change: (text: string) => string,
  key = "",
): unknown {
  if (typeof value === "string") return keys.includes(key) ? change(value) : value;
  if (Array.isArray(value)) return value.map((each) => withChangedFields(each, keys, change, key));
  if (!isRecord(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, withChangedFields(each, keys, change, name)]),
  );
}
