import type { Drift, SourceStatus } from "./source.ts";

/** `override` is set if the app is stopped, or if a setting in the cluster overrides Git. */
const isOnlyScaled = ({ fields, override }: Drift) => override === undefined && fields.join() === "spec.replicas";

/**
 * Whether the cluster is known to match the commit that a Git source last applied, apart from replica counts. If the
 * cluster does not match, healthy pods say nothing about that commit. After `rollout undo`, for example, the pods are
 * healthy but run another version.
 */
export const matchesAppliedCommit = ({ drift, isDriftUnknown }: SourceStatus): boolean =>
  !isDriftUnknown && drift.every(isOnlyScaled);
