/** The namespace that a project gets unless the user chooses one. */
import { projectLabel } from "./context.ts";
import { objectName } from "./names.ts";

/** On a namespace that was created for a project: its exact name, because `my_app` and `my-app` share one label. */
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
 * `shop` for shop, `my-app` for my_app, and `compose-default` for a name that the cluster reserves. The project's name
 * and the value of its label give the same result. Throws ComposeError if the name has no letter or digit.
 */
export function projectNamespace(project: string): string {
  const name = objectName(project);
  return reserved.test(name) ? objectName(`compose-${name}`) : name;
}

/** The Namespace to create if it does not exist. Never apply it to an existing namespace, which it would claim. */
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
