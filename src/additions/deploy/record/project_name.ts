/**
 * Recovers a Compose project's original name (such as my_app) from objects whose project label holds only the
 * normalized form (my-app).
 */
import type { AnyObject } from "../../../client/rest/object.ts";
import { objectName } from "../../compose/names.ts";
import { normalisedProjectName, projectNameAnnotation } from "../../compose/namespace.ts";
import { podTemplateOf } from "../plan/usage.ts";

const networkLabel = /^network\.compose\.wherry\.io\/(.+)$/;

/**
 * Returns the original name for the label value `project`. It is taken from a Namespace annotation, or from a
 * workload's network labels, which have the form PROJECT_NETWORK. Undefined if none of the objects contains it.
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

/**
 * Whether two names certainly refer to different projects. This requires both names to be valid in Docker Compose.
 * Older Wherry versions also accepted names such as "My_App", which may mean the same project as "my_app".
 */
export const isOtherProject = (a: string, b: string): boolean =>
  a !== b && [a, b].every((name) => normalisedProjectName(name) === name);
