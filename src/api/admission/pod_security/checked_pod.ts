import type { Container, EphemeralContainer } from "../../../kinds/core/pod/container.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";

/** The input of a Pod Security check: a pod, or a workload's pod template. */
export interface CheckedPod {
  readonly annotations: Readonly<Record<string, string>>;
  readonly spec: DeepReadonly<PodSpec>;
}

export interface Violation {
  readonly reason: string;
  readonly detail: string;
}

export type Check = (pod: CheckedPod) => Violation | undefined;
export type AnyContainer = DeepReadonly<Container | EphemeralContainer>;

export function containersOf({ initContainers = [], containers, ephemeralContainers = [] }: CheckedPod["spec"]) {
  return [...initContainers, ...containers, ...ephemeralContainers];
}

export function pluralize(count: number, one: string, many: string): string {
  return count === 1 ? one : many;
}

/** Formats names as `"a", "b"`. */
export function quoteNames(names: readonly string[]): string {
  return names.map((name) => JSON.stringify(name)).join(", ");
}

export function sortedUnique(values: Iterable<string>): string[] {
  return [...new Set(values)].sort();
}

/** Formats containers as `container "a"` or `containers "a", "b"`. */
export function describeContainers(containers: readonly AnyContainer[]): string {
  return `${pluralize(containers.length, "container", "containers")} ${quoteNames(containers.map(({ name }) => name))}`;
}

/**
 * Describes where a forbidden value is set, such as `pod and container "a"`. Returns undefined if it is set nowhere.
 */
export function describeViolators(isSetByPod: boolean, containers: readonly AnyContainer[]): string | undefined {
  const locations = [
    ...(isSetByPod ? ["pod"] : []),
    ...(containers.length > 0 ? [describeContainers(containers)] : []),
  ];
  return locations.length === 0 ? undefined : locations.join(" and ");
}

/** Skips a check for pods in a user namespace, where root is not privileged on the host. */
export function unlessUserNamespace(check: Check): Check {
  return (pod) => (pod.spec.hostUsers === false ? undefined : check(pod));
}

/** Skips a check for Windows pods, which have no capabilities or seccomp. */
export function unlessWindows(check: Check): Check {
  return (pod) => (pod.spec.os?.name === "windows" ? undefined : check(pod));
}
