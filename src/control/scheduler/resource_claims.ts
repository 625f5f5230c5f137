import type { SchedulerPlugin } from "./plugin.ts";

const reason =
  "cannot allocate all claims, because Wherry has no dynamic resource allocation; use a device plugin instead";

/**
 * Rejects every pod that has a ResourceClaim. Wherry never allocates these claims, so the pod stays Pending instead of
 * occupying a node.
 */
export const resourceClaims: SchedulerPlugin = {
  name: "DynamicResources",
  prepare: ({ spec }) => (spec.resourceClaims?.length ? () => ({ reasons: [reason], resolvable: false }) : undefined),
  mayHelp: () => false,
};
