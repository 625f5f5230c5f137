import type { Informer } from "../../client/informer.ts";
import type { Clock } from "../../env/clock.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { type Claim, hasAnnotation } from "../storage/volume_match.ts";

/** How long to wait for claims to be bound. Matches kube-scheduler. */
const timeoutMs = 600_000;

export interface ClaimBindingWaiterOptions {
  readonly claims: Informer<PersistentVolumeClaim>;
  readonly clock: Clock;
}

/** Waits for the provisioner and the volume binder to bind PersistentVolumeClaims. */
export class ClaimBindingWaiter {
  readonly #options: ClaimBindingWaiterOptions;
  readonly #checks = new Set<() => void>();

  constructor(options: ClaimBindingWaiterOptions) {
    this.#options = options;
    const runChecks = () => {
      for (const each of [...this.#checks]) each();
    };
    options.claims.on({ update: runChecks, delete: runChecks });
  }

  /**
   * Waits until all claims are bound. Throws on timeout, if a claim is deleted, or if provisioning fails on the
   * selected node. The provisioner signals such a failure by removing the selected-node annotation. `claims` must be
   * the versions that the scheduler last wrote.
   */
  waitUntilBound(claims: readonly Claim[], signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (finish: () => void) => {
        this.#checks.delete(checkClaims);
        signal.removeEventListener("abort", onAbort);
        timer.cancel();
        finish();
      };
      const fail = (message: string) => settle(() => reject(new Error(message)));
      const onAbort = () => fail("the scheduler is shutting down");
      const checkClaims = () => {
        let isDone = true;
        for (const writtenClaim of claims) {
          const { namespace, name, uid } = writtenClaim.metadata;
          const claim = this.#options.claims.get(namespace, name);
          if (claim?.metadata.uid !== uid) return fail(`persistentvolumeclaim "${name}" not found`);
          if (hasAnnotation(claim, volumeAnnotations.bindCompleted)) continue;
          isDone = false;
          // The provisioner reports a failure by removing the selected-node annotation. The annotation is also missing
          // if the informer has not seen the scheduler's write yet, so check only claims that are newer than that
          // write.
          const shouldHaveSelectedNode =
            hasAnnotation(writtenClaim, volumeAnnotations.selectedNode) && isNewer(claim, writtenClaim);
          if (shouldHaveSelectedNode && !hasAnnotation(claim, volumeAnnotations.selectedNode))
            return fail(`provisioning failed for PVC "${name}"`);
        }
        if (isDone) settle(resolve);
      };
      const timer = this.#options.clock.schedule(timeoutMs, () => fail("binding volumes: context deadline exceeded"));
      if (signal.aborted) return onAbort();
      signal.addEventListener("abort", onAbort, { once: true });
      this.#checks.add(checkClaims);
      checkClaims();
    });
  }
}

/**
 * Whether the first claim is a later version than the second. Since Kubernetes 1.35, the resourceVersions of one
 * resource can be compared as numbers.
 */
function isNewer(candidate: Claim, baseline: Claim): boolean {
  return BigInt(candidate.metadata.resourceVersion) > BigInt(baseline.metadata.resourceVersion);
}
