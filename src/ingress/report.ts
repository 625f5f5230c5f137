/** Reports a part of an object that cannot be honoured, with an event reason and a message. */
export type Report = (reason: string, message: string) => void;

/** Names an Ingress in an event for the namespace `reader`. For an Ingress elsewhere, it reveals only the namespace. */
export function describeIngress(
  { metadata }: { readonly metadata: { readonly namespace?: string | undefined; readonly name: string } },
  reader: string | undefined,
): string {
  const { namespace, name } = metadata;
  return namespace === reader ? `Ingress ${namespace}/${name}` : `Ingress in namespace "${namespace}"`;
}
