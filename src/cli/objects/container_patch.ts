import { threeWayPatch } from "../../apps/model/patch/three_way_patch.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import type { Container } from "../../kinds/core/pod/container.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Change } from "./patch_each.ts";
import { podSpecOf } from "./pod_owner.ts";

/** Like `podSpecOf`, but also finds the pod template in a CronJob's job template. */
export function editablePodSpec(object: AnyObject): ReturnType<typeof podSpecOf> {
  return podSpecOf(object.kind === "CronJob" ? anyObject(fieldOf(object, "spec", "jobTemplate") ?? {}) : object);
}

/** Builds a patch by nesting `spec` at the path of the object's pod spec. */
export function podSpecPatch({ kind }: AnyObject, spec: object): { readonly spec: object } {
  if (kind === "Pod") return { spec };
  return { spec: kind === "CronJob" ? { jobTemplate: { spec: { template: { spec } } } } : { template: { spec } } };
}

/** Returns the containers of a pod or pod template that match `namePattern`, in which "*" is a wildcard. */
export function selectContainers(
  object: AnyObject,
  kind: AnyKind,
  namePattern: string,
): readonly DeepReadonly<Container>[] {
  const spec = editablePodSpec(object);
  if (spec === undefined)
    throw new Error(
      `${kind.plural}/${object.metadata?.name} the object is not a pod or does not have a pod template: a ${kind.kind} has no containers`,
    );
  const pattern = namePattern.split("*").map((part) => part.replace(/[.\\+?^${}()|[\]]/g, "\\$&"));
  const nameRegex = new RegExp(`^${pattern.join(".*")}$`);
  return spec.containers.filter(({ name }) => nameRegex.test(name));
}

/**
 * Builds a patch that replaces containers by name. `operation` is the verb to print. If the containers are unchanged,
 * both the patch and the verb are undefined.
 */
export function containersPatch(
  object: AnyObject,
  kind: AnyKind,
  changedContainers: readonly DeepReadonly<Container>[],
  operation: string,
): Change {
  const spec = editablePodSpec(object);
  const containers = spec?.containers.map((old) => changedContainers.find(({ name }) => name === old.name) ?? old);
  const wrap = (podSpec: object) => podSpecPatch(object, podSpec);
  const before = wrap({ containers: spec?.containers });
  const patch = threeWayPatch(before, wrap({ containers }), before, kind.schema);
  return {
    contentType: "application/strategic-merge-patch+json",
    patch,
    operation: patch === undefined ? undefined : operation,
  };
}
