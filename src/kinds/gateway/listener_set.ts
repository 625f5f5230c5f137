import type { KubeObject } from "../kind.ts";
import type { GatewayListener, GatewayListenerStatus } from "./gateway.ts";
import { type Condition, defineGatewayApiKind, type ObjectRef } from "./gateway_kind.ts";

export interface ListenerSet extends KubeObject {
  spec?: { parentRef: ObjectRef; listeners: GatewayListener[] };
  status?: { conditions?: Condition[]; listeners?: GatewayListenerStatus[] };
}

export const listenerSetKind = defineGatewayApiKind<ListenerSet>({
  version: "v1",
  kind: "ListenerSet",
  plural: "listenersets",
  namespaced: true,
});
