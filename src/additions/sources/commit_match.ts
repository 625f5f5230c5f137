import type { Drift, SourceStatus } from "./source.ts";

const isOnlyScaled = ({ fields, override }: Drift) => override === undefined && fields.join() === "spec.replicas";

/**
 * Whether the cluster is known to match the commit that a Git source last applied, apart from replica counts. If it
 * does not match, for example after `rollout undo`, healthy pods do not prove that the commit works.
 */
export const matchesAppliedCommit = ({ drift, isDriftUnknown }: SourceStatus): boolean =>
  !isDriftUnknown && drift.every(isOnlyScaled);
