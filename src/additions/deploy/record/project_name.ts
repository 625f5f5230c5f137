/** Finds a project's exact name, for a project that has no record. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { objectName } from "../../compose/names.ts";
import { normalisedProjectName, projectNameAnnotation } from "../../compose/namespace.ts";
import { podTemplateOf } from "../plan/usage.ts";

const networkLabel = /^network\.compose\.wherry\.io\/(.+)$/;

/**
 * The name behind the label `project`, from a namespace's annotation, or from a workload's network labels, which are
 * named PROJECT_NETWORK. Undefined if none of the objects reveals it.
 */
export function derivedProjectName(project: string, objects: readonly AnyObject[]): string | undefined {
  const names = objects.flatMap((object) => {
    if (object.kind === "Namespace") return object.metadata?.annotations?.[projectNameAnnotation] ?? [];
    return Object.keys(podTemplateOf(object)?.labels ?? {}).flatMap((key) => {
      const network = networkLabel.exec(key)?.[1] ?? "";
      return [...network.matchAll(/_/g)].map(({ index }) => network.slice(0, index));
    });
  });
  return names.find((name) => /[a-z0-9]/i.test(name) && objectName(name) === project);
}

/** Earlier releases also accepted names that Compose would normalise. Those cannot be told apart. */
export const isOtherProject = (a: string, b: string): boolean =>
  a !== b && [a, b].every((name) => normalisedProjectName(name) === name);
