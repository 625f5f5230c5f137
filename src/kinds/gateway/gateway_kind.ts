import type { Kind, KubeObject } from "../kind.ts";
import { message } from "../schema.ts";

export const gatewayGroup = "gateway.networking.k8s.io";

/**
 * Defines a minimal `Kind` that lets Wherry's own components request Gateway API objects. Its schema and columns are
 * empty, because the API server takes both from the CRD. The CRD is either built in (see definitions.ts) or installed
 * by a user.
 */
export function defineGatewayApiKind<T extends KubeObject>(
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
