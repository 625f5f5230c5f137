/**
 * Converts user actions, such as delete or scale, to API requests and to the equivalent CLI commands. The functions
 * here are pure.
 */
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { pathOf } from "./paths.ts";

export interface Resource {
  /** The API group and version, such as "apps/v1" or "v1". */
  readonly groupVersion: string;
  readonly plural: string;
}

const groupVersionByType: Readonly<Record<string, string>> = { pod: "v1", job: "batch/v1", cronjob: "batch/v1" };

/** Returns the API resource for a workload's lower-case kind, such as "deployment". */
export const resourceOf = (typeName: string): Resource => ({
  groupVersion: groupVersionByType[typeName] ?? "apps/v1",
  plural: `${typeName}s`,
});

export interface Target {
  readonly name: string;
  readonly namespace?: string | undefined;
  readonly uid?: string | undefined;
}

export type Action =
  | { readonly verb: "delete" | "cordon" | "uncordon" }
  | { readonly verb: "restart"; readonly at: string }
  | { readonly verb: "scale"; readonly replicas: number }
  /** A null value removes the label. */
  | { readonly verb: "label"; readonly key: string; readonly value: string | null };

export type ActionVerb = Action["verb"];

export interface ChangeRequest {
  readonly method: "POST" | "PATCH" | "DELETE";
  readonly path: string;
  readonly contentType: string;
  readonly body: unknown;
}

/**
 * The resource's name in commands, such as "deployments.apps". It includes the group, because plurals are not unique.
 */
export function qualifiedResourceName({ groupVersion, plural }: Resource): string {
  return groupVersion.includes("/") ? `${plural}.${groupVersion.split("/")[0]}` : plural;
}

/** Deleting such an object needs a typed confirmation. */
export const holdsData = ({ plural }: Resource) =>
  ["namespaces", "persistentvolumeclaims", "persistentvolumes"].includes(plural);

const extraVerbs: Readonly<Record<string, readonly ActionVerb[]>> = {
  "deployments.apps": ["restart", "scale"],
  "statefulsets.apps": ["restart", "scale"],
  "daemonsets.apps": ["restart"],
  nodes: ["cordon", "uncordon"],
};

/**
 * Returns the actions that the console offers for a resource. `apiVerbs` lists the API verbs that the resource
 * supports.
 */
export function consoleActionsOf(resource: Resource, apiVerbs: readonly string[]): ActionVerb[] {
  const patchActions: readonly ActionVerb[] = apiVerbs.includes("patch")
    ? [...(extraVerbs[qualifiedResourceName(resource)] ?? []), "label"]
    : [];
  return apiVerbs.includes("delete") ? [...patchActions, "delete"] : [...patchActions];
}

/** Parses a label action in kubectl's syntax: "tier=web" sets a label and "tier-" removes it. */
export function parseLabelAction(text: string): Action | undefined {
  const [, key, value] = /^([\w./-]*\w)(?:=([\w.-]*)|-)$/.exec(text.trim()) ?? [];
  return key === undefined ? undefined : { verb: "label", key, value: value ?? null };
}

export function changeRequestOf(
  action: Action,
  { groupVersion, plural }: Resource,
  { name, namespace, uid }: Target,
): ChangeRequest {
  const path = pathOf(groupVersion, plural, namespace || undefined, name);
  const patch = (body: unknown, subresource = ""): ChangeRequest => ({
    method: "PATCH",
    path: path + subresource,
    contentType: "application/merge-patch+json",
    body,
  });
  switch (action.verb) {
    case "delete": {
      // As with kubectl, dependents such as a Job's pods are deleted too. The UID precondition makes the request fail
      // if the object was replaced by a new one with the same name.
      const body = { kind: "DeleteOptions", apiVersion: "v1", propagationPolicy: "Background", preconditions: { uid } };
      return { method: "DELETE", path, contentType: "application/json", body };
    }
    case "restart":
      return patch({
        spec: { template: { metadata: { annotations: { "kubectl.kubernetes.io/restartedAt": action.at } } } },
      });
    case "scale":
      return patch({ spec: { replicas: action.replicas } }, "/scale");
    case "label":
      return patch({ metadata: { labels: { [action.key]: action.value } } });
    default:
      return patch({ spec: { unschedulable: action.verb === "cordon" || null } });
  }
}

/** Returns the CLI commands that are equivalent to the action, one for each namespace. */
export function commandsOf(action: Action, resource: Resource, targets: readonly Target[]): string[] {
  return [...Map.groupBy(targets, ({ namespace }) => namespace)].map(([namespace, namespaceTargets]) => {
    const names = namespaceTargets.map(({ name }) => name);
    return wherryCommand(argumentsOf(action, [qualifiedResourceName(resource), ...names], names), namespace);
  });
}

function argumentsOf(action: Action, resourceAndNames: readonly string[], names: readonly string[]): string[] {
  switch (action.verb) {
    case "delete":
      return ["delete", ...resourceAndNames];
    case "restart":
      return ["rollout", "restart", ...resourceAndNames];
    case "scale":
      return ["scale", ...resourceAndNames, `--replicas=${action.replicas}`];
    case "label": {
      const { key, value } = action;
      return ["label", ...resourceAndNames, ...(value === null ? [`${key}-`] : [`${key}=${value}`, "--overwrite"])];
    }
    default:
      return [action.verb, ...names];
  }
}
