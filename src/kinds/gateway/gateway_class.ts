import type { KubeObject } from "../kind.ts";
import { type Condition, gatewayKindOf } from "./gateway_kind.ts";

/** The controllerName of the GatewayClasses that Wherry serves. */
export const gatewayController = "wherry.io/gateway-controller";

export interface GatewayClass extends KubeObject {
  spec?: { controllerName: string; description?: string | undefined; parametersRef?: object | undefined };
  status?: { conditions?: Condition[]; supportedFeatures?: { name: string }[] };
}

export const gatewayClassKind = gatewayKindOf<GatewayClass>({
  version: "v1",
  kind: "GatewayClass",
  plural: "gatewayclasses",
  namespaced: false,
});
