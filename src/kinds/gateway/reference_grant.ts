import type { KubeObject } from "../kind.ts";
import { defineGatewayApiKind } from "./gateway_kind.ts";

export interface ReferenceGrant extends KubeObject {
  spec?: {
    from: { group: string; kind: string; namespace: string }[];
    to: { group: string; kind: string; name?: string | undefined }[];
  };
}

/** The ReferenceGrant kind. It uses v1beta1, because every Gateway API release serves that version. */
export const referenceGrantKind = defineGatewayApiKind<ReferenceGrant>({
  version: "v1beta1",
  kind: "ReferenceGrant",
  plural: "referencegrants",
  namespaced: true,
});
