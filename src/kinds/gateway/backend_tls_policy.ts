import type { KubeObject } from "../kind.ts";
import { type Condition, defineGatewayApiKind, type ObjectRef } from "./gateway_kind.ts";
import type { ParentRef } from "./route.ts";

export interface BackendTLSPolicy extends KubeObject {
  spec?: {
    targetRefs: { group: string; kind: string; name: string; sectionName?: string | undefined }[];
    validation: {
      hostname: string;
      caCertificateRefs?: ObjectRef[];
      wellKnownCACertificates?: string | undefined;
      subjectAltNames?: { type: string; hostname?: string | undefined; uri?: string | undefined }[];
    };
    options?: Record<string, string>;
  };
  status?: { ancestors?: { ancestorRef: ParentRef; controllerName: string; conditions: Condition[] }[] };
}

export const backendTlsPolicyKind = defineGatewayApiKind<BackendTLSPolicy>({
  version: "v1",
  kind: "BackendTLSPolicy",
  plural: "backendtlspolicies",
  namespaced: true,
});
