/**
 * Recovers a Compose project's original name (such as my_app) from objects whose project label holds only the
 * normalized form (my-app).
 */
import type { AnyObject } from "../../../client/rest/object.ts";
import { objectName } from "../../compose/project/names.ts";
import { normalisedProjectName, projectNameAnnotation } from "../../compose/project/namespace.ts";
import { podTemplateOf } from "../objects/usage.ts";

const networkLabel = /^network\.compose\.wherry\.io\/(.+)$/;

/**
 * Returns the project's original name, given its normalized name `project`. The original name is read from a Namespace
 * annotation, or from a workload's network labels, whose keys end in "<project>_<network>". Returns undefined if none
 * of the objects has the original name.
 */
export function findOriginalProjectName(project: string, objects: readonly AnyObject[]): string | undefined {
  const names = objects.flatMap((object) => {
    if (object.kind === "Namespace") return object.metadata?.annotations?.[projectNameAnnotation] ?? [];
    return Object.keys(podTemplateOf(object)?.labels ?? {}).flatMap((key) => {
      const network = networkLabel.exec(key)?.[1] ?? "";
      return [...network.matchAll(/_/g)].map(({ index }) => network.slice(0, index));
    });
  });
  return names.find((name) => /[a-z0-9]/i.test(name) && objectName(name) === project);
}

/**
 * Whether the two names certainly refer to different projects. That is certain only if both are valid Docker Compose
 * project names. Versions before 0.2.1 also accepted invalid names such as "My_App", which may be the same project as
 * "my_app".
 */
export const areDifferentProjects = (a: string, b: string): boolean =>
  a !== b && [a, b].every((name) => normalisedProjectName(name) === name);
