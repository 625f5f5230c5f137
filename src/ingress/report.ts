/** Reports a part of an object that cannot be honoured, with an event reason and a message. */
export type Report = (reason: string, message: string) => void;

/**
 * Describes an Ingress for an event in the namespace `reader`. If the Ingress is in another namespace, only that
 * namespace is revealed, not the name.
 */
export function describeIngress(
  { metadata }: { readonly metadata: { readonly namespace?: string | undefined; readonly name: string } },
  reader: string | undefined,
): string {
  const { namespace, name } = metadata;
  return namespace === reader ? `Ingress ${namespace}/${name}` : `Ingress in namespace "${namespace}"`;
}
