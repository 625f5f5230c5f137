import { routeKindOf } from "../wherry_api/networking/ingress_route.ts";

/** Reports an event about a setting that cannot be applied. */
export type Report = (reason: string, message: string, refused?: RefusedRule, details?: Details) => void;

export interface Details {
  /** What to do. It ends the event's message. */
  readonly advice?: string | undefined;
  /** Set for a certificate's event. See `eventHostsAnnotation`. */
  readonly hosts?: readonly string[] | undefined;
}

/** The rules that an event rejects: those of a host ("" for rules without one), or only those of one path. */
export interface RefusedRule {
  readonly host: string;
  readonly path?: string | undefined;
  /** True if the host's owner has stopped using it. */
  readonly isBeingReleased?: boolean | undefined;
}

/**
 * Describes an Ingress for an event in the namespace `eventNamespace`. If the Ingress is in another namespace, only
 * that namespace is revealed, not the name.
 */
export function describeIngress(
  {
    kind,
    metadata,
  }: { readonly kind?: string; readonly metadata: { readonly namespace?: string | undefined; readonly name: string } },
  eventNamespace: string | undefined,
): string {
  const { namespace, name } = metadata;
  return `${routeKindOf({ kind })} ${namespace === eventNamespace ? `${namespace}/${name}` : `in namespace "${namespace}"`}`;
}
