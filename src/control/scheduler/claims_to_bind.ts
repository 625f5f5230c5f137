import type { Informer } from "../../client/informer.ts";
import type { Clock } from "../../env/clock.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { type Claim, has } from "../storage/volume_match.ts";

/** The same binding timeout as in kube-scheduler. */
const limitMs = 600_000;

export interface ClaimsToBindOptions {
  readonly claims: Informer<PersistentVolumeClaim>;
  readonly clock: Clock;
}

/** Waits for the provisioner and the volume binder to bind claims. */
export class ClaimsToBind {
  readonly #options: ClaimsToBindOptions;
  readonly #looks = new Set<() => void>();

  constructor(options: ClaimsToBindOptions) {
    this.#options = options;
    const look = () => {
      for (const each of [...this.#looks]) each();
    };
    options.claims.on({ update: look, delete: look });
  }

  /**
   * Resolves when all claims are bound. Rejects on timeout, if a claim is deleted, or if provisioning fails on the
   * selected node, which the provisioner signals by removing the selected-node annotation. Pass the claims as they were
   * last written.
   */
  bound(claims: readonly Claim[], signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (result: () => void) => {
        this.#looks.delete(look);
        signal.removeEventListener("abort", aborted);
        timer.cancel();
        result();
      };
      const fail = (message: string) => end(() => reject(new Error(message)));
      const aborted = () => fail("the scheduler is shutting down");
      const look = () => {
        let isDone = true;
        for (const written of claims) {
          const { namespace, name, uid } = written.metadata;
          const claim = this.#options.claims.get(namespace, name);
          if (claim?.metadata.uid !== uid) return fail(`persistentvolumeclaim "${name}" not found`);
          if (has(claim, volumeAnnotations.bindCompleted)) continue;
          isDone = false;
          const wasGiven = has(written, volumeAnnotations.selectedNode) && isNewer(claim, written);
          if (wasGiven && !has(claim, volumeAnnotations.selectedNode))
            return fail(`provisioning failed for PVC "${name}"`);
        }
        if (isDone) end(resolve);
      };
      const timer = this.#options.clock.schedule(limitMs, () => fail("binding volumes: context deadline exceeded"));
      if (signal.aborted) return aborted();
      signal.addEventListener("abort", aborted, { once: true });
      this.#looks.add(look);
      look();
    });
  }
}

/** Since Kubernetes 1.35, the resourceVersions of one resource can be compared as numbers. */
function isNewer(one: Claim, other: Claim): boolean {
  return BigInt(one.metadata.resourceVersion) > BigInt(other.metadata.resourceVersion);
}
