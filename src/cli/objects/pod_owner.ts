import { podSpecOf } from "../../apps/model/objects/manifest.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, readList, readObject } from "../../client/rest/object.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { podKind } from "../../kinds/core/pod.ts";
import type { AnyKind, Observed } from "../../kinds/kind.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import type { LabelSelector } from "../../kinds/meta/meta.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Session } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { parsePodTarget } from "./resource_args.ts";

export { podSpecOf };

/** Returns the labels that select an object's pods, or undefined if its kind has no pods. */
export function selectorOf(object: AnyObject): Readonly<Record<string, string>> | undefined {
  if (object.kind === "Pod") return object.metadata?.labels ?? {};
  // Safe cast: a Service's selector is a map, and a workload's selector is a LabelSelector.
  const spec = object.spec as { readonly selector?: unknown } | undefined;
  if (object.kind === "Service" || object.kind === "ReplicationController")
    return (spec?.selector as Record<string, string> | undefined) ?? {};
  if (podSpecOf(object) === undefined) return undefined;
  const selector = spec?.selector as DeepReadonly<LabelSelector> | undefined;
  if ((selector?.matchExpressions?.length ?? 0) > 0)
    throw new UsageError(`couldn't convert expressions - ${selectorString(selector)} to map-based selector format`);
  return selector?.matchLabels ?? {};
}

/** Finds a pod by name. For a workload or Service, returns its oldest running pod, or else its oldest pod. */
export async function findPod(
  kinds: KindRegistry,
  { api, namespace }: Session,
  target: string,
  verb: string,
): Promise<Observed<Pod>> {
  const { kind, name } = parsePodTarget(kinds, target, verb);
  if (isPod(kind)) return readObject(api, podKind, namespace, name);
  const pods = await podsOf({ api, namespace }, kind, name);
  const pod = pods.find(({ status }) => status.phase === "Running") ?? pods[0];
  if (pod === undefined) throw new Error(`${kind.singular} "${name}" has no pods in the namespace ${namespace}`);
  return pod;
}

export function isPod(kind: AnyKind): boolean {
  return kind.group === "" && kind.plural === "pods";
}

/** A workload's pods, oldest first. */
export async function podsOf({ api, namespace }: Session, kind: AnyKind, name: string): Promise<Observed<Pod>[]> {
  const owner = anyObject(await api.json({ method: "GET", path: resourcePath(kind, namespace, name) }));
  const selector = selectorOf(owner);
  if (selector === undefined)
    throw new UsageError(`a ${kind.kind} has no pods: name a pod, or a workload such as deployment/web`);
  // An empty selector would match every pod in the namespace.
  if (Object.keys(selector).length === 0)
    throw new Error(`${kind.singular} "${name}" is defined without a selector: name a pod instead`);
  const labelSelector = selectorString({ matchLabels: { ...selector } });
  const pods = await readList(api, podKind, namespace, { labelSelector });
  return [...pods].sort((a, b) => (a.metadata.creationTimestamp < b.metadata.creationTimestamp ? -1 : 1));
}

/**
 * Chooses a container: the requested container, otherwise the one named by the default-container annotation, otherwise
 * the first.
 */
export function chooseContainer(pod: Observed<Pod>, requestedName: string | undefined): string {
  const all = [...(pod.spec.initContainers ?? []), ...pod.spec.containers, ...(pod.spec.ephemeralContainers ?? [])];
  const annotatedName = pod.metadata.annotations?.["kubectl.kubernetes.io/default-container"];
  const preferredName = requestedName ?? annotatedName;
  if (preferredName !== undefined && all.some(({ name }) => name === preferredName)) return preferredName;
  if (requestedName !== undefined)
    throw new Error(
      `container ${requestedName} not found in pod ${pod.metadata.name}; it has ${all.map(({ name }) => name).join(", ")}`,
    );
  return pod.spec.containers[0]?.name ?? "";
}
