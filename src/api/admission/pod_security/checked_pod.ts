import type { Container, EphemeralContainer } from "../../../kinds/core/pod/container.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";

/** A pod, or what a workload would make pods of. */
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

export function plural(count: number, one: string, many: string): string {
  return count === 1 ? one : many;
}

/** `"a", "b"` */
export function quoted(names: readonly string[]): string {
  return names.map((name) => JSON.stringify(name)).join(", ");
}

export function unique(values: Iterable<string>): string[] {
  return [...new Set(values)].sort();
}

/** `container "a"`, `containers "a", "b"` */
export function namesOf(containers: readonly AnyContainer[]): string {
  return `${plural(containers.length, "container", "containers")} ${quoted(containers.map(({ name }) => name))}`;
}

/** Who sets something wrong: `pod and container "a"`. undefined: nobody. */
export function settersOf(byPod: boolean, containers: readonly AnyContainer[]): string | undefined {
  const setters = [...(byPod ? ["pod"] : []), ...(containers.length > 0 ? [namesOf(containers)] : [])];
  return setters.length === 0 ? undefined : setters.join(" and ");
}

/** A pod in a user namespace of its own may look like root inside: some checks do not concern it. */
export function unlessUserNamespace(check: Check): Check {
  return (pod) => (pod.spec.hostUsers === false ? undefined : check(pod));
}

/** Windows knows neither capabilities nor seccomp. */
export function unlessWindows(check: Check): Check {
  return (pod) => (pod.spec.os?.name === "windows" ? undefined : check(pod));
}
