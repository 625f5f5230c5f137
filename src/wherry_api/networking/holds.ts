/** Holding requests while a deploy swaps a service. See "Holds" in proxy/DESIGN.md. */

/** POST takes a `HoldRequest`. It responds when every node holds new requests, and those in flight have finished. */
export const holdsPath = "/wherry/v1/holds";

export interface HoldRequest {
  readonly namespace: string;
  /** The Deployment whose pods the caller is about to replace. */
  readonly deployment: string;
  /** The Services whose requests wait. */
  readonly services: string[];
  /** True if the caller deletes the pods, and leaves the Deployment as it is. */
  readonly keepsTemplate?: boolean | undefined;
}

export const maxHoldMs = 30_000;
/** How long a request in flight can delay a stop signal. A longer one is probably a long poll or a download. */
export const maxDrainMs = 10_000;
