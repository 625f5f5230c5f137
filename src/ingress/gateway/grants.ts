import type { ReferenceGrant } from "../../kinds/gateway/reference_grant.ts";
import type { Observed } from "../../kinds/kind.ts";

export interface Referrer {
  readonly group: string;
  readonly kind: string;
  readonly namespace: string;
}

export interface Referred extends Referrer {
  readonly name: string;
}

/** Whether the target's namespace allows the reference. References within one namespace are always allowed. */
export function isGranted(grants: readonly Observed<ReferenceGrant>[], from: Referrer, to: Referred): boolean {
  if (from.namespace === to.namespace) return true;
  return grants.some(
    ({ metadata, spec }) =>
      metadata.namespace === to.namespace &&
      spec.from.some((one) => one.group === from.group && one.kind === from.kind && one.namespace === from.namespace) &&
      spec.to.some((one) => one.group === to.group && one.kind === to.kind && (!one.name || one.name === to.name)),
  );
}
