import type { HealthCheck } from "../../api/http/health.ts";
import type { Store } from "../../store/store.ts";

export interface HealthState {
  readonly store: Pick<Store, "status">;
  /** Of an external etcd: why it is not to be relied on. */
  readonly problem: (() => string | undefined) | undefined;
  /** The roles are being read: requests wait until they are. */
  isLoading(): boolean;
  /** The default roles were not written yet. */
  isNew(): boolean;
  /** Aborted when the server ends. */
  readonly ending: AbortSignal;
}

/** What /readyz and /livez look at, by the names that Kubernetes has for it and people exclude. */
export function healthChecks({ store, problem, isLoading, isNew, ending }: HealthState): HealthCheck[] {
  return [
    problem === undefined
      ? {
          name: "etcd",
          live: true,
          check: () => (store.status().alarm === "CORRUPT" ? "the store is corrupt: see the log" : undefined),
        }
      : // A restart of this server would not bring it back.
        { name: "etcd", live: false, check: problem },
    {
      name: "etcd-readiness",
      live: false,
      check() {
        const { alarm, leaderId } = store.status();
        if (alarm === "NOSPACE") return "no space left for writes: free up disk space";
        return problem === undefined && leaderId === 0n
          ? "no leader: too few servers are reachable for a quorum"
          : undefined;
      },
    },
    { name: "informer-sync", live: false, check: () => (isLoading() ? "the RBAC roles are still loading" : undefined) },
    {
      name: "poststarthook/rbac/bootstrap-roles",
      live: false,
      check: () => (isNew() ? "the default RBAC roles are being created" : undefined),
    },
    { name: "shutdown", live: false, check: () => (ending.aborted ? "the server is shutting down" : undefined) },
  ];
}
