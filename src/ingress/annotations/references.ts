import { dnsLabelProblems, dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import type { AnnotationContext } from "./context.ts";

export interface ObjectReference {
  readonly namespace: string;
  readonly name: string;
  /** Whether the object is in a different namespace from the Ingress. */
  readonly isCrossNamespace: boolean;
}

/** Parses an annotation that refers to a Secret or a ConfigMap as "name" or "namespace/name". */
export function parseReference(text: string, { ingress }: AnnotationContext): ObjectReference | { problem: string } {
  const { namespace: ingressNamespace = "" } = ingress.metadata;
  const [, prefix, name = ""] = /^(?:([^/]*)\/)?(.*)$/s.exec(text) ?? [];
  const namespace = prefix || ingressNamespace;
  if (dnsLabelProblems(namespace).length > 0 || dnsSubdomainProblems(name).length > 0)
    return { problem: text === "" ? "it is empty" : `${JSON.stringify(text)} is not NAME or NAMESPACE/NAME` };
  return { namespace, name, isCrossNamespace: namespace !== ingressNamespace };
}

export const crossNamespaceProblem = (kind: string, { namespace, name }: ObjectReference): string =>
  `${kind} ${namespace}/${name} is in another namespace; copy it into the namespace of the Ingress`;

export const decodeBase64Text = (base64: string): string => decodeFile(Buffer.from(base64, "base64"));
