import type { Clock } from "../../../env/clock.ts";
import type { Store } from "../../../store/store.ts";

/** Objects written in the same time bucket share a lease. A bucket's length is the TTL divided by this number. */
const bucketsPerTtl = 12;

interface Bucket {
  readonly endsAtMs: number;
  readonly lease: Promise<bigint>;
}

/**
 * Provides store leases (like etcd leases) for objects that expire, such as Events. Objects written in the same time
 * bucket share one lease. The lease's TTL is one bucket longer than the objects' TTL, so that no object expires early.
 */
export class TtlLeases {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #bucketsByTtl = new Map<number, Bucket>();

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  lease(timeToLiveSeconds: number): Promise<bigint> {
    const now = this.#clock.monotonicMs();
    const current = this.#bucketsByTtl.get(timeToLiveSeconds);
    if (current && now < current.endsAtMs) return current.lease;
    const bucketSeconds = Math.max(1, Math.ceil(timeToLiveSeconds / bucketsPerTtl));
    const granted = this.#store.leaseGrant(timeToLiveSeconds + bucketSeconds);
    const bucket: Bucket = { endsAtMs: now + bucketSeconds * 1000, lease: granted.then(({ id }) => id) };
    this.#bucketsByTtl.set(timeToLiveSeconds, bucket);
    // If the grant fails, drop the bucket so that the next call requests a new lease. Callers that are already waiting
    // get the error.
    bucket.lease.catch(() => {
      if (this.#bucketsByTtl.get(timeToLiveSeconds) === bucket) this.#bucketsByTtl.delete(timeToLiveSeconds);
    });
    return bucket.lease;
  }

  /**
   * Forgets a lease that no longer exists, so that the next `lease` call requests a new one. A lease can disappear
   * early if it is revoked or if the clock jumps.
   */
  async invalidate(timeToLiveSeconds: number, lease: bigint): Promise<void> {
    const current = this.#bucketsByTtl.get(timeToLiveSeconds);
    if (current && (await current.lease) === lease && this.#bucketsByTtl.get(timeToLiveSeconds) === current)
      this.#bucketsByTtl.delete(timeToLiveSeconds);
  }
}
