/** The namespace that a project gets unless the user chooses one. */
import { projectLabel } from "./context.ts";
import { objectName } from "./names.ts";

/**
 * An annotation on a project's namespace with the exact project name. The label is ambiguous, because `my_app` and
 * `my-app` have the same label value.
 */
export const projectNameAnnotation = "compose.wherry.io/project-name";

const reserved = /^(default$|kube-|wherry-|wherry$)/;

/** The name that Compose derives from a directory or from `name:`. Empty if no character is allowed. */
export function normalisedProjectName(text: string): string {
  return text
    .toLowerCase()
    .replaceAll(/[^a-z0-9_-]/g, "")
    .replace(/^[_-]+/, "");
}

/**
 * The project's namespace: `shop` for shop, `my-app` for my_app, and `compose-default` for default, which the cluster
 * reserves. Passing the project's label value gives the same result as passing its name. Throws ComposeError if the
 * name has no letter or digit.
 */
export function projectNamespace(project: string): string {
  const name = objectName(project);
  return reserved.test(name) ? objectName(`compose-${name}`) : name;
}

/**
 * The Namespace to create if it does not exist. Never apply it to an existing namespace, because that would mark the
 * namespace as the project's.
 */
export function projectNamespaceObject(project: string) {
  return {
    apiVersion: "v1",
    kind: "Namespace",
    metadata: {
      name: projectNamespace(project),
      labels: { [projectLabel]: objectName(project) },
      annotations: { [projectNameAnnotation]: project },
    },
  };
}

interface Metadata {
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly annotations?: Readonly<Record<string, string>> | undefined;
}

/** The project for which a namespace was created. Undefined if it was created in another way. */
export function namespaceProject({ labels, annotations }: Metadata): string | undefined {
  return labels?.[projectLabel] === undefined
    ? undefined
    : (annotations?.[projectNameAnnotation] ?? labels[projectLabel]);
}
