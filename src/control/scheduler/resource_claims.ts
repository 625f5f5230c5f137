import type { SchedulerPlugin } from "./plugin.ts";

const reason =
  "cannot allocate all claims, because Wherry has no dynamic resource allocation; use a device plugin instead";

/**
 * Rejects every pod that has a ResourceClaim, because Wherry never allocates such claims. The pod stays Pending,
 * instead of taking up space on a node where it could not start.
 */
export const resourceClaims: SchedulerPlugin = {
  name: "DynamicResources",
  prepare: ({ spec }) =>
    spec.resourceClaims?.length ? () => ({ reasons: [reason], isResolvableByPreemption: false }) : undefined,
  mayMakeSchedulable: () => false,
};
