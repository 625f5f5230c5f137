import type { KubeObject } from "../kind.ts";
import type { LabelSelector } from "../meta/meta.ts";
import { type Condition, defineGatewayApiKind, type ObjectRef } from "./gateway_kind.ts";

export interface RouteKind {
  group?: string | undefined;
  kind: string;
}

export interface GatewayListener {
  name: string;
  hostname?: string | undefined;
  port: number;
  protocol: string;
  tls?: { mode?: string | undefined; certificateRefs?: ObjectRef[]; options?: Record<string, string> } | undefined;
  allowedRoutes?: { kinds?: RouteKind[]; namespaces?: AllowedNamespaces };
  /** This field exists only in the Gateway API's experimental channel. */
  filters?: object[];
}

export interface AllowedNamespaces {
  from?: string | undefined;
  selector?: LabelSelector;
}

export interface FrontendTls {
  validation?: { caCertificateRefs: ObjectRef[]; mode?: string | undefined };
}

export interface GatewayListenerStatus {
  name: string;
  attachedRoutes: number;
  supportedKinds: RouteKind[];
  conditions: Condition[];
}

export interface Gateway extends KubeObject {
  spec?: {
    gatewayClassName: string;
    listeners: GatewayListener[];
    addresses?: { type?: string | undefined; value?: string | undefined }[];
    infrastructure?: {
      parametersRef?: ObjectRef;
      labels?: Record<string, string>;
      annotations?: Record<string, string>;
    };
    allowedListeners?: { namespaces?: AllowedNamespaces };
    tls?: {
      backend?: { clientCertificateRef?: ObjectRef };
      frontend?: { default?: FrontendTls; perPort?: { port: number; tls: FrontendTls }[] };
    };
  };
  status?: {
    addresses?: { type?: string | undefined; value: string }[];
    conditions?: Condition[];
    listeners?: GatewayListenerStatus[];
    attachedListenerSets?: number;
  };
}

export const gatewayKind = defineGatewayApiKind<Gateway>({
  version: "v1",
  kind: "Gateway",
  plural: "gateways",
  namespaced: true,
});
