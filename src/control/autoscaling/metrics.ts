import { z } from "zod";
import type { Client } from "../../client/client.ts";
import { describeError } from "../../env/log.ts";
import type { CrossVersionObjectReference, MetricIdentifier } from "../../kinds/autoscaling/autoscaler.ts";
import { milliValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import { parseGoDurationMs, timeMs } from "../../kinds/meta/timestamp.ts";
import { podMetricsKind } from "../../kinds/metrics/usage.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Reading, Readings } from "./pod_metric_replicas.ts";

/**
 * GETs an API path that an extension API server serves. Returns undefined if no server is registered for the group and
 * version. Throws StatusError if the request fails.
 */
export type ExtensionApiReader = (path: string) => Promise<unknown>;

export interface MetricsContext {
  readonly client: Client;
  readonly kinds: KindRegistry;
  readonly readExtensionApi?: ExtensionApiReader | undefined;
}

/** A client of the metrics APIs. All values are in milli-units. Error messages match Kubernetes. */
export class MetricsClient {
  readonly #context: MetricsContext;

  constructor(context: MetricsContext) {
    this.#context = context;
  }

  /**
   * Reads the resource usage of the pods that match `selector`. If `container` is given, only that container's usage is
   * counted.
   */
  async readResourceMetric(
    resource: string,
    namespace: string,
    selector: string,
    container?: string,
  ): Promise<Readings> {
    const { client } = this.#context;
    const found = await fetchFromApi("resource metrics", () =>
      client.list(podMetricsKind, { namespace, labelSelector: selector }),
    );
    if (found.items.length === 0) throw new Error("no metrics returned from resource metrics API");
    const readings = new Map<string, Reading>();
    for (const { metadata, containers, timestamp, window } of found.items) {
      const selectedContainers = containers.filter(({ name }) => container === undefined || name === container);
      if (container !== undefined && selectedContainers.length === 0)
        throw new Error(`container ${container} not present in metrics for pod ${namespace}/${metadata.name}`);
      const amounts = selectedContainers.map(({ usage }) => usage[resource]);
      // Skip the pod if a container has no value, because a partial sum would understate its usage.
      if (amounts.includes(undefined)) continue;
      const milli = amounts.reduce((sum, amount) => sum + milliValue(parseQuantity(amount ?? "0")), 0);
      readings.set(metadata.name, {
        milli,
        atMs: timeMs(timestamp) ?? 0,
        windowMs: parseGoDurationMs(window) ?? defaultWindowMs,
      });
    }
    return readings;
  }

  async readPodsMetric(metric: DeepReadonly<MetricIdentifier>, namespace: string, selector: string): Promise<Readings> {
    const items = await this.#readCustomMetric(namespace, "pods/*", metric, { labelSelector: selector });
    return new Map(
      items.map(({ describedObject, value, timestamp, windowSeconds }) => [
        describedObject.name,
        { milli: milliOf(value), atMs: timeMs(timestamp) ?? 0, windowMs: (windowSeconds ?? 60) * 1000 },
      ]),
    );
  }

  /**
   * Reads a custom metric of one object. Queries only the autoscaler's namespace, because the user who created the
   * autoscaler may have no permissions elsewhere.
   */
  async readObjectMetric(
    metric: DeepReadonly<MetricIdentifier>,
    namespace: string,
    { apiVersion = "", kind, name }: DeepReadonly<CrossVersionObjectReference>,
  ): Promise<number> {
    const [version = "", group = ""] = apiVersion.split("/").reverse();
    const { kinds } = this.#context.kinds;
    const candidates = kinds.filter((each) => each.kind === kind && each.group === group);
    const found = candidates.find((each) => each.version === version) ?? candidates[0];
    if (found === undefined) throw new Error(noMatchMessage(kind, group));
    const resource = group === "" ? found.plural : `${found.plural}.${group}`;
    // The metrics of the namespace itself are at namespaces/NAME/metrics.
    const objectPath = kind === "Namespace" && group === "" ? "metrics" : `${resource}/${encodeURIComponent(name)}`;
    const [first] = await this.#readCustomMetric(namespace, objectPath, metric, {});
    return milliOf(first?.value ?? "0");
  }

  /** An external metric, summed over all series. */
  async readExternalMetric(metric: DeepReadonly<MetricIdentifier>, namespace: string): Promise<number> {
    const labelSelector = selectorString(metric.selector);
    const query = new URLSearchParams(labelSelector === "" ? {} : { labelSelector });
    const path = `/apis/external.metrics.k8s.io/v1beta1/namespaces/${namespace}/${encodeURIComponent(metric.name)}?${query}`;
    const response = await fetchFromApi("external metrics", async () => {
      const found = await this.#context.readExtensionApi?.(path);
      if (found !== undefined) return ExternalMetricValueList.parse(found);
      throw new Error(`the server could not find the requested resource (get ${metric.name}.external.metrics.k8s.io)`);
    });
    if (response.items.length === 0) throw new Error("no metrics returned from external metrics API");
    return response.items.reduce((sum, { value }) => sum + milliOf(value), 0);
  }

  async #readCustomMetric(
    namespace: string,
    objectPath: string,
    { name, selector }: DeepReadonly<MetricIdentifier>,
    query: Record<string, string>,
  ) {
    const metricPath = `namespaces/${namespace}/${objectPath}/${encodeURIComponent(name)}`;
    const metricLabelSelector = selectorString(selector);
    const parameters = new URLSearchParams({
      ...query,
      ...(metricLabelSelector === "" ? {} : { metricLabelSelector }),
    });
    const response = await fetchFromApi("custom metrics", async () => {
      for (const version of ["v1beta2", "v1beta1"]) {
        const path = `/apis/custom.metrics.k8s.io/${version}/${metricPath}?${parameters}`;
        const found = await this.#context.readExtensionApi?.(path);
        if (found !== undefined) return MetricValueList.parse(found);
      }
      throw new Error("no custom metrics API (custom.metrics.k8s.io) registered");
    });
    if (response.items.length === 0) throw new Error("no metrics returned from custom metrics API");
    return response.items;
  }
}

const defaultWindowMs = 60_000;

const nullableList = <Item extends z.ZodType>(item: Item) =>
  z
    .array(item)
    .nullish()
    .transform((list) => list ?? []);
const MetricValueList = z.object({
  items: nullableList(
    z.object({
      describedObject: z.object({ name: z.string() }),
      timestamp: z.string(),
      windowSeconds: z.number().nullish(),
      value: z.string(),
    }),
  ),
});
const ExternalMetricValueList = z.object({ items: nullableList(z.object({ value: z.string() })) });

const milliOf = (value: string) => milliValue(parseQuantity(value));

/** Returns the error message that Kubernetes clients print for a kind that is not served. */
export function noMatchMessage(kind: string, group: string): string {
  return `no matches for kind "${kind}" in group "${group}"`;
}

async function fetchFromApi<T>(api: string, read: () => Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (error) {
    throw new Error(`unable to fetch metrics from ${api} API: ${describeError(error)}`);
  }
}
