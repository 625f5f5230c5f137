import type { Kind, KubeObject } from "../kind.ts";
import { message } from "../schema.ts";

export const gatewayGroup = "gateway.networking.k8s.io";

/**
 * Creates the kind that in-process clients use to request Gateway API objects. Schemas, defaults and columns come from
 * the CRDs: the built-in ones (definitions.ts), or those that a user has installed.
 */
export function gatewayKindOf<T extends KubeObject>(
  names: Pick<Kind, "version" | "kind" | "plural" | "namespaced">,
): Kind<T> {
  return {
    ...names,
    group: gatewayGroup,
    apiVersion: `${gatewayGroup}/${names.version}`,
    singular: names.kind.toLowerCase(),
    schema: message(`${gatewayGroup}.${names.version}.${names.kind}`, {}),
    columns: [],
  };
}

export interface Condition {
  type: string;
  status: "True" | "False" | "Unknown";
  reason: string;
  message: string;
  lastTransitionTime: string;
  observedGeneration?: number | undefined;
}

export interface ObjectRef {
  group?: string | undefined;
  kind?: string | undefined;
  name: string;
  namespace?: string | undefined;
}
