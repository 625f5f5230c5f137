import type { HealthCheck } from "../../api/http/health.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Store } from "../../store/store.ts";

export interface HealthState {
  readonly store: Pick<Store, "status" | "txn">;
  readonly clock: Clock;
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

const writeTimeoutMs = 10_000;

/** Deletes a key that never exists. That takes a write's way through the log and the disks, and changes nothing. */
async function whyWritesFail(store: HealthState["store"], clock: Clock): Promise<string | undefined> {
  const key = new TextEncoder().encode("/wherry/write-check");
  const done = new AbortController();
  const problem = await Promise.race([
    store
      .txn({ compare: [], success: [{ type: "deleteRange", key }], failure: [] })
      .then(() => undefined, describeError),
    sleep(clock, writeTimeoutMs, done.signal).then(() => `no result within ${writeTimeoutMs / 1000} s`),
  ]);
  done.abort();
  return problem && `the cluster cannot write (${problem}): check the servers' disks and logs`;
}

/** The checks of /readyz and /livez. They have Kubernetes' names, so that `?exclude=` works as usual. */
export function healthChecks({
  store,
  clock,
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
    { name: "write", affectsLiveness: false, isOnRequest: true, check: () => whyWritesFail(store, clock) },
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
