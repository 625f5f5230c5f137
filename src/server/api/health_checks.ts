import type { HealthCheck } from "../../api/http/health.ts";
import type { Store } from "../../store/store.ts";

export interface HealthState {
  readonly store: Pick<Store, "status">;
  /**
   * Returns why the external etcd is unhealthy, or undefined if it is healthy. The function itself is undefined if the
   * embedded store is used.
   */
  readonly externalEtcdProblem: (() => string | undefined) | undefined;
  /** True while the RBAC roles are being loaded. Requests wait until loading has finished. */
  isLoadingRoles(): boolean;
  /** True until the default roles have been written. */
  isCreatingDefaultRoles(): boolean;
  /** Aborted when the server shuts down. */
  readonly stopSignal: AbortSignal;
}

/** The checks of /readyz and /livez. They have Kubernetes' names, so that `?exclude=` works as usual. */
export function healthChecks({
  store,
  externalEtcdProblem,
  isLoadingRoles,
  isCreatingDefaultRoles,
  stopSignal,
}: HealthState): HealthCheck[] {
  return [
    externalEtcdProblem === undefined
      ? {
          name: "etcd",
          affectsLiveness: true,
          check: () => (store.status().alarm === "CORRUPT" ? "the store is corrupt: see the log" : undefined),
        }
      : // Not a liveness check, because restarting this server does not fix an external etcd.
        { name: "etcd", affectsLiveness: false, check: externalEtcdProblem },
    {
      name: "etcd-readiness",
      affectsLiveness: false,
      check() {
        const { alarm, leaderId } = store.status();
        if (alarm === "NOSPACE") return "no space left for writes: free up disk space";
        return externalEtcdProblem === undefined && leaderId === 0n
          ? "no leader: too few servers are reachable for a quorum"
          : undefined;
      },
    },
    {
      name: "informer-sync",
      affectsLiveness: false,
      check: () => (isLoadingRoles() ? "the RBAC roles are still loading" : undefined),
    },
    {
      name: "poststarthook/rbac/bootstrap-roles",
      affectsLiveness: false,
      check: () => (isCreatingDefaultRoles() ? "the default RBAC roles are being created" : undefined),
    },
    {
      name: "shutdown",
      affectsLiveness: false,
      check: () => (stopSignal.aborted ? "the server is shutting down" : undefined),
    },
  ];
}
