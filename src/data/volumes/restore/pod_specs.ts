/** Finds and rewrites the pod specs inside API objects of any kind, without any I/O. */

import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import { isRecord } from "../../../lib/record.ts";
import type { AnyRecord } from "../../backup/restored_objects.ts";

export const hostNameLabel = "kubernetes.io/hostname";

function mapSpecs(value: unknown, change: (spec: PodSpec) => PodSpec): unknown {
  if (Array.isArray(value)) return value.map((each) => mapSpecs(each, change));
  if (!isRecord(value) || Object.getPrototypeOf(value) !== Object.prototype) return value;
  // The cast is safe: in built-in kinds, an object with `containers` is a PodSpec, and custom resources embed the same
  // schema.
  if (Array.isArray(value.containers)) return change(value as unknown as PodSpec);
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, mapSpecs(each, change)]));
}

export function withMappedPodSpecs(object: AnyRecord, change: (spec: PodSpec) => PodSpec): AnyRecord {
  return object.spec === undefined ? object : { ...object, spec: mapSpecs(object.spec, change) };
}

export function podSpecsOf(object: AnyRecord): PodSpec[] {
  const specs: PodSpec[] = [];
  withMappedPodSpecs(object, (spec) => {
    specs.push(spec);
    return spec;
  });
  return specs;
}
