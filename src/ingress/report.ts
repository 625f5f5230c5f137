import { routeKindOf } from "../wherry_api/networking/ingress_route.ts";

/** Reports an event about a setting that cannot be applied. */
export type Report = (reason: string, message: string) => void;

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
