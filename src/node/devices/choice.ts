/** Chooses devices for a container, and adds them to its runtime configuration. Does no I/O. */
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { AnyContainer } from "../container/environment.ts";
import type { ContainerConfig } from "../container/runtime.ts";
import type { Assignment } from "./checkpoint.ts";

/** Returns the number of devices that the container requests for each of the given device plugin `resources`. */
export function requestedDevices(container: AnyContainer, resources: readonly string[]): [string, number][] {
  return Object.entries(container.resources?.limits ?? {})
    .filter(([name]) => resources.includes(name))
    .map(([name, amount]): [string, number] => [name, integerValue(parseQuantity(amount))])
    .filter(([, count]) => count > 0);
}

/**
 * True if containers `a` and `b` never run at the same time. That is the case if the container that starts first is a
 * regular init container (not a sidecar), because it exits before the other container starts.
 */
function neverRunConcurrently({ initContainers = [] }: DeepReadonly<PodSpec>, a: string, b: string): boolean {
  const first = initContainers.find(({ name }) => name === a || name === b);
  return first !== undefined && first.restartPolicy !== "Always";
}

export interface Candidates {
  /**
   * The devices to reuse before any free device: first those that the container already has, then those of the pod's
   * init containers.
   */
  readonly reusable: readonly string[];
  readonly free: readonly string[];
}

/**
 * Returns the healthy devices that the container may be given. `assignments` must cover all pods on this node that have
 * devices of this resource.
 */
export function candidatesFor(
  pod: { readonly uid: string; readonly spec: DeepReadonly<PodSpec> },
  container: string,
  healthy: readonly string[],
  assignments: readonly Assignment[],
): Candidates {
  const idsOf = (matches: (one: Assignment) => boolean) =>
    new Set(assignments.filter(matches).flatMap(({ deviceIds }) => deviceIds));
  const isOwn = (one: Assignment) => one.podUid === pod.uid && one.container === container;
  const isShareable = (one: Assignment) =>
    one.podUid === pod.uid && neverRunConcurrently(pod.spec, container, one.container);
  const alreadyAssigned = idsOf(isOwn);
  const shareable = idsOf(isShareable);
  const takenByOthers = idsOf((one) => !isOwn(one) && !isShareable(one));
  const usable = healthy.filter((id) => !takenByOthers.has(id));
  return {
    reusable: [
      ...usable.filter((id) => alreadyAssigned.has(id)),
      ...usable.filter((id) => !alreadyAssigned.has(id) && shareable.has(id)),
    ],
    free: usable.filter((id) => !alreadyAssigned.has(id) && !shareable.has(id)),
  };
}

/**
 * Picks `count` devices: reusable devices first, then the plugin's preferred devices if they are free, then other free
 * devices.
 */
export function chooseDevices({ reusable, free }: Candidates, preferred: readonly string[], count: number): string[] {
  const freeIds = new Set(free);
  return [...new Set([...reusable, ...preferred.filter((id) => freeIds.has(id)), ...free])].slice(0, count);
}

/**
 * Adds the plugins' environment variables, mounts and devices to a container's configuration. The container's own
 * entries take precedence. If two plugins conflict, the first plugin wins.
 */
export function withDevices(config: ContainerConfig, assignments: readonly Assignment[]): ContainerConfig {
  if (assignments.length === 0) return config;
  const mergeByKey = <T>(own: readonly T[], added: readonly T[], keyOf: (item: T) => string): T[] => {
    const keys = new Set(own.map(keyOf));
    return [...added.filter((item) => !keys.has(keyOf(item)) && keys.add(keyOf(item))), ...own];
  };
  const collect = <T>(itemsOf: (one: Assignment) => readonly T[]) => assignments.flatMap(itemsOf);
  const pathOf = (item: { readonly containerPath: string }) => item.containerPath;
  const env = collect((one) => one.env);
  const mounts = collect((one) => one.mounts);
  const devices = collect((one) => one.devices);
  return {
    ...config,
    env: mergeByKey(config.env, env, ({ name }) => name),
    mounts: mergeByKey(config.mounts, mounts, pathOf),
    devices: mergeByKey(config.devices ?? [], devices, pathOf),
    cdiDevices: [...new Set(collect((one) => one.cdiDevices))],
  };
}
