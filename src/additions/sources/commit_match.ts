import type { Drift, SourceStatus } from "./source.ts";

const isOnlyScaled = ({ fields, override }: Drift) => override === undefined && fields.join() === "spec.replicas";

/**
 * Whether the cluster is known to match the commit that a Git source last applied, apart from replica counts. Healthy
 * pods prove that the commit works only if this is true. After `rollout undo`, for example, the pods are healthy but
 * run an older version.
 */
export const matchesAppliedCommit = ({ drift, isDriftUnknown }: SourceStatus): boolean =>
  !isDriftUnknown && drift.every(isOnlyScaled);
