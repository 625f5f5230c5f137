import type { Drift, SourceStatus } from "./source.ts";

const isOnlyScaled = ({ fields, override }: Drift) => override === undefined && fields.join() === "spec.replicas";

/**
 * Whether the cluster's objects are known to be those of a Git source's applied commit. If they are not, for example
 * after `rollout undo`, healthy pods do not show that the commit works.
 */
export const matchesAppliedCommit = ({ drift, isDriftUnknown }: SourceStatus): boolean =>
  !isDriftUnknown && drift.every(isOnlyScaled);
