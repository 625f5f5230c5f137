import { runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { type APIService, apiServiceKind } from "../../kinds/apiregistration/api_service.ts";
import type { AnyKind, Observed } from "../../kinds/kind.ts";
import { ignoreAlreadyExists } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { ControlContext } from "../context.ts";

export interface ApiServiceContext extends ControlContext {
  readonly kinds: KindRegistry;
  /** Checks that the extension API server of an APIService responds to requests for its API version. */
  readonly checkExtension: (
    apiService: Observed<APIService>,
  ) => Promise<{ readonly status: "True" | "False"; readonly reason: string; readonly message: string }>;
}

/**
 * How often to check an unavailable extension API server. The interval is short, so that clients can use the server
 * soon after it recovers.
 */
const unavailableRetryMs = 2000;
const availableRecheckMs = 10_000;
const autoManagedLabel = "kube-aggregator.kubernetes.io/automanaged";

/** Kubernetes' `groupPriorityMinimum` for each built-in group. Groups of custom resources have a lower priority. */
const priorities: Readonly<Record<string, number>> = {
  "": 18000,
  apps: 17800,
  "events.k8s.io": 17750,
  "authentication.k8s.io": 17700,
  "authorization.k8s.io": 17600,
  autoscaling: 17500,
  batch: 17400,
  "certificates.k8s.io": 17300,
  "networking.k8s.io": 17200,
  policy: 17100,
  "rbac.authorization.k8s.io": 17000,
  "storage.k8s.io": 16800,
  "apiextensions.k8s.io": 16700,
  "admissionregistration.k8s.io": 16700,
  "scheduling.k8s.io": 16600,
  "coordination.k8s.io": 16500,
  "node.k8s.io": 16300,
  "discovery.k8s.io": 16200,
  "flowcontrol.apiserver.k8s.io": 16100,
  "resource.k8s.io": 15900,
};

/** The APIServices for the groups and versions that this server serves itself, by name. */
export function localApiServices(kinds: readonly AnyKind[]): ReadonlyMap<string, APIService> {
  const byName = new Map<string, APIService>();
  for (const { group, version, isFallback } of kinds) {
    // Wherry serves a fallback kind only until an add-on provides that API. Create no APIService for the kind, because
    // its name would conflict with the add-on's APIService.
    if (isFallback) continue;
    // The apiregistration group gets no APIService. It defines how the other groups are routed, so it can never be
    // routed to an extension API server itself.
    if (group === apiServiceKind.group) continue;
    const groupPriorityMinimum = priorities[group];
    const name = `${version}.${group}`;
    const majorVersion = Number(/^v(\d+)$/.exec(version)?.[1] ?? 0);
    byName.set(name, {
      metadata: { name, labels: { [autoManagedLabel]: groupPriorityMinimum === undefined ? "true" : "onstart" } },
      spec: {
        group,
        version,
        groupPriorityMinimum: groupPriorityMinimum ?? 1000,
        versionPriority: groupPriorityMinimum === undefined ? 100 : Math.max(1, 15 * majorVersion),
      },
    });
  }
  return byName;
}

/**
 * Maintains an APIService for each locally served group and version, and the Available condition of every APIService.
 */
export function runApiServiceController(context: ApiServiceContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock, kinds } = context;
  const apiServices = informers.of(apiServiceKind);
  const queue = new WorkQueue(clock);
  /** The queue key for syncing the local APIServices. No object can have this name. */
  const localServicesKey = "";
  queue.add(localServicesKey);
  const unsubscribe = kinds.onChange(() => queue.add(localServicesKey));
  signal.addEventListener("abort", unsubscribe, { once: true });
  const enqueue = ({ metadata }: Observed<APIService>) => queue.add(metadata.name);
  /** The list of kinds for which the APIServices were last synced. */
  let lastSyncedKinds: readonly AnyKind[] | undefined;
  const onDelete = () => {
    lastSyncedKinds = undefined;
    queue.add(localServicesKey);
  };
  apiServices.on({ add: enqueue, update: enqueue, delete: onDelete });

  const syncLocalServices = async () => {
    const current = kinds.kinds;
    if (current === lastSyncedKinds) return;
    lastSyncedKinds = current;
    const local = localApiServices(current);
    for (const [name, apiService] of local)
      if (apiServices.get(undefined, name) === undefined)
        await client.create(apiServiceKind, apiService).catch(ignoreAlreadyExists);
    for (const { metadata, spec } of apiServices.list())
      if (metadata.labels?.[autoManagedLabel] !== undefined && !spec.service && !local.has(metadata.name))
        await client.delete(apiServiceKind, metadata);
  };

  const reconcile = async (name: string) => {
    if (name === localServicesKey) {
      await syncLocalServices().catch((error: unknown) => {
        lastSyncedKinds = undefined;
        throw error;
      });
      return;
    }
    const apiService = apiServices.get(undefined, name);
    if (apiService === undefined) return;
    const availability = await context.checkExtension(apiService);
    const current = apiService.status.conditions?.find(({ type }) => type === "Available");
    const isUnchanged =
      current?.status === availability.status &&
      current.reason === availability.reason &&
      current.message === availability.message;
    if (!isUnchanged) {
      const lastTransitionTime =
        current?.status === availability.status ? current.lastTransitionTime : rfc3339(clock.now());
      const conditions = [{ type: "Available", ...availability, lastTransitionTime }];
      const patch = { metadata: { resourceVersion: apiService.metadata.resourceVersion }, status: { conditions } };
      // Conditions are merged by type, so other conditions are preserved.
      const patchType = "application/strategic-merge-patch+json";
      await client.patch(apiServiceKind, { name }, patchType, patch, { subresource: "status" });
    }
    if (!apiService.spec.service) return;
    return { requeueAfterMs: availability.status === "True" ? availableRecheckMs : unavailableRetryMs };
  };

  const { synced } = apiServices;
  return runController(
    { ...context, name: "apiservice-controller", queue, synced: [synced], workers: 2, reconcile },
    signal,
  );
}
