import { usePolled } from "./hooks.ts";
import type { App } from "./model/apps.ts";
import { type PodUsageSample, type Usage, usageOf } from "./model/metrics/usage.ts";
import { pathOf } from "./model/paths.ts";

/** Returns a function that gives an app's current CPU and memory usage, or undefined if none has been measured. */
export function useAppUsage(namespace: string | undefined): (app: Pick<App, "pods">) => Usage | undefined {
  const path = pathOf("metrics.k8s.io/v1beta1", "pods", namespace);
  const { value } = usePolled<{ readonly items: readonly PodUsageSample[] }>(path, 15_000);
  const byPod = new Map(value?.items.map((pod) => [`${pod.metadata.namespace}/${pod.metadata.name}`, pod.containers]));
  return ({ pods }) => {
    const containers = pods.flatMap(({ metadata }) => byPod.get(`${metadata.namespace}/${metadata.name}`) ?? []);
    return containers.length === 0 ? undefined : usageOf(containers.map(({ usage }) => usage));
  };
}
