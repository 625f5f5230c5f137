import type { KubeObject } from "../kind.ts";
import { type Condition, defineGatewayApiKind } from "./gateway_kind.ts";

/** The controllerName of the GatewayClasses that Wherry serves. */
export const gatewayControllerName = "wherry.io/gateway-controller";

export interface GatewayClass extends KubeObject {
  spec?: { controllerName: string; description?: string | undefined; parametersRef?: object | undefined };
  status?: { conditions?: Condition[]; supportedFeatures?: { name: string }[] };
}

export const gatewayClassKind = defineGatewayApiKind<GatewayClass>({
  version: "v1",
  kind: "GatewayClass",
  plural: "gatewayclasses",
  namespaced: false,
});
