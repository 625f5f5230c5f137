/** Derives the default namespace of a Compose project. */
import { composeProjectLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { objectName } from "./names.ts";

/**
 * An annotation on a project's namespace that holds the exact project name. The project label cannot serve this
 * purpose, because `my_app` and `my-app` get the same label value.
 */
export const projectNameAnnotation = "compose.wherry.io/project-name";

const reservedNamePattern = /^(default$|kube-|wherry-|wherry$)/;

/**
 * Normalises a directory name or `name:` to a project name, as Compose does. The result is empty if the text has no
 * valid characters.
 */
export function normalisedProjectName(text: string): string {
  return text
    .toLowerCase()
    .replaceAll(/[^a-z0-9_-]/g, "")
    .replace(/^[_-]+/, "");
}

/**
 * Returns the project's namespace: `shop` for shop, and `my-app` for my_app. A reserved name gets a prefix, as in
 * `compose-default`. Accepts either the project's name or its label value. Throws ComposeError if the name has no
 * letter or digit.
 */
export function projectNamespace(project: string): string {
  const name = objectName(project);
  return reservedNamePattern.test(name) ? objectName(`compose-${name}`) : name;
}

/**
 * Returns the Namespace object for a project. Use it only to create a missing namespace. Applying it to an existing
 * namespace would mark that namespace as belonging to the project.
 */
export function projectNamespaceObject(project: string) {
  return {
    apiVersion: "v1",
    kind: "Namespace",
    metadata: {
      name: projectNamespace(project),
      labels: { [composeProjectLabel]: objectName(project) },
      annotations: { [projectNameAnnotation]: project },
    },
  };
}

interface Metadata {
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly annotations?: Readonly<Record<string, string>> | undefined;
}

/** Returns the project for which the namespace was created, or undefined if it was not created for a project. */
export function projectOfNamespace({ labels, annotations }: Metadata): string | undefined {
  return labels?.[composeProjectLabel] === undefined
    ? undefined
    : (annotations?.[projectNameAnnotation] ?? labels[composeProjectLabel]);
}
