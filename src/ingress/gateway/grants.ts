import type { ReferenceGrant } from "../../kinds/gateway/reference_grant.ts";
import type { Observed } from "../../kinds/kind.ts";

export interface Referrer {
  readonly group: string;
  readonly kind: string;
  readonly namespace: string;
}

export interface ReferenceTarget extends Referrer {
  readonly name: string;
}

/** Whether the target's namespace allows the reference. References within one namespace are always allowed. */
export function isGranted(grants: readonly Observed<ReferenceGrant>[], from: Referrer, to: ReferenceTarget): boolean {
  if (from.namespace === to.namespace) return true;
  return grants.some(
    ({ metadata, spec }) =>
      metadata.namespace === to.namespace &&
      spec.from.some(
        (entry) => entry.group === from.group && entry.kind === from.kind && entry.namespace === from.namespace,
      ) &&
      spec.to.some(
        (entry) => entry.group === to.group && entry.kind === to.kind && (!entry.name || entry.name === to.name),
      ),
  );
}
