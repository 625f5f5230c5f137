/** Gives a Compose service's new pods the readiness gate of a changeover. See apps/judge/gate/DESIGN.md. */
import type { ReplicaSet } from "../../../kinds/apps/replica_set.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { gateCondition } from "../../../wherry_api/deploy/gate.ts";
import { revisionAnnotation } from "../deployment/plan.ts";

const revisionOf = ({ metadata }: Observed<ReplicaSet>) => Number(metadata.annotations?.[revisionAnnotation]);

/** Returns the template for a new pod. `related` are the ReplicaSets of the same Deployment. */
export function templateWithGate(
  replicaSet: Observed<ReplicaSet>,
  related: readonly Observed<ReplicaSet>[],
): Observed<ReplicaSet>["spec"]["template"] {
  const { template } = replicaSet.spec;
  if (template?.spec === undefined || template.metadata?.labels?.[composeProjectLabel] === undefined) return template;
  const isChangeover = related.some((one) => one.spec.replicas !== 0 && revisionOf(one) < revisionOf(replicaSet));
  if (!isChangeover) return template;
  const readinessGates = [...(template.spec.readinessGates ?? []), { conditionType: gateCondition }];
  return { ...template, spec: { ...template.spec, readinessGates } };
}
