import type { KubeObject } from "../kind.ts";
import { gatewayKindOf } from "./gateway_kind.ts";

export interface ReferenceGrant extends KubeObject {
  spec?: {
    from: { group: string; kind: string; namespace: string }[];
    to: { group: string; kind: string; name?: string | undefined }[];
  };
}

/** Uses the version that every release of the Gateway API serves. */
export const referenceGrantKind = gatewayKindOf<ReferenceGrant>({
  version: "v1beta1",
  kind: "ReferenceGrant",
  plural: "referencegrants",
  namespaced: true,
});
