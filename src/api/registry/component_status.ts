import { describeError } from "../../env/log.ts";
import type { ComponentStatus } from "../../kinds/core/component_status.ts";
import { notFound } from "../../kinds/meta/status_error.ts";
import { deepFreeze } from "./object.ts";
import type { Registry, RequestScope } from "./registry.ts";
import { keyBytes } from "./storage/keys.ts";

/**
 * Reports the health of the control plane components under their Kubernetes names. In Wherry they all run in one
 * process, so there are no ports to probe. The store ("etcd-0") is healthy if it has quorum. The scheduler and the
 * controller manager run on the leader, so they are healthy if there is a leader and the store is healthy.
 */
async function componentStatuses({ storage }: Registry): Promise<ComponentStatus[]> {
  const { store } = storage;
  let storeError: string | undefined;
  try {
    await store.range({ key: keyBytes("/registry/"), keysOnly: true, limit: 1 });
    storeError = store.status().alarm;
  } catch (error) {
    storeError = describeError(error);
  }
  const { isLeader, leaderId } = store.status();
  // A `leaderId` of 0 means that there is no leader.
  const leaderError = isLeader || leaderId !== 0n ? storeError : "no leader";
  return [
    componentStatus("scheduler", leaderError),
    componentStatus("controller-manager", leaderError),
    componentStatus("etcd-0", storeError),
  ];
}

function componentStatus(name: string, error: string | undefined): ComponentStatus {
  const health = error === undefined ? { status: "True", message: "ok" } : { status: "False", error };
  return {
    apiVersion: "v1",
    kind: "ComponentStatus",
    metadata: { name },
    conditions: [{ type: "Healthy", ...health }],
  };
}

/**
 * Gets one ComponentStatus, or lists all of them if `name` is undefined. The objects are computed, not stored. Throws
 * NotFound for an unknown name.
 */
export async function readComponentStatus(registry: Registry, { kind }: RequestScope, name?: string): Promise<unknown> {
  const items = await componentStatuses(registry);
  if (name === undefined)
    return deepFreeze({ kind: `${kind.kind}List`, apiVersion: kind.apiVersion, metadata: {}, items });
  const found = items.find(({ metadata }) => metadata?.name === name);
  if (found === undefined) throw notFound(kind, name);
  return deepFreeze(found);
}
