import type { KubeObject } from "../kind.ts";
import type { Condition, ObjectRef } from "./gateway_kind.ts";

/** A reference from a route to its parent, usually a Gateway. */
export interface ParentRef extends ObjectRef {
  sectionName?: string | undefined;
  port?: number | undefined;
}

export interface HeaderChange {
  set?: { name: string; value: string }[];
  add?: { name: string; value: string }[];
  remove?: string[];
}

export interface PathModifier {
  type: string;
  replaceFullPath?: string | undefined;
  replacePrefixMatch?: string | undefined;
}

export interface ServiceRef extends ObjectRef {
  port?: number | undefined;
}

export interface RouteFilter {
  type: string;
  requestHeaderModifier?: HeaderChange;
  responseHeaderModifier?: HeaderChange;
  requestMirror?: {
    backendRef: ServiceRef;
    percent?: number | undefined;
    fraction?: { numerator: number; denominator?: number | undefined };
  };
  requestRedirect?: {
    scheme?: string | undefined;
    hostname?: string | undefined;
    port?: number | undefined;
    path?: PathModifier;
    statusCode?: number | undefined;
  };
  urlRewrite?: { hostname?: string | undefined; path?: PathModifier };
  cors?: {
    allowOrigins?: string[];
    allowMethods?: string[];
    allowHeaders?: string[];
    exposeHeaders?: string[];
    allowCredentials?: boolean | undefined;
    maxAge?: number | undefined;
  };
}

export interface BackendRef extends ServiceRef {
  weight?: number | undefined;
  filters?: RouteFilter[];
}

export interface ValueMatch {
  name: string;
  type?: string | undefined;
  value: string;
}

export interface RouteParentStatus {
  parentRef: ParentRef;
  controllerName: string;
  conditions: Condition[];
}

/** The fields that all Gateway API routes share. Route kinds differ only in the type of their rules. */
export interface Route<Rule> extends KubeObject {
  spec?: { parentRefs?: ParentRef[]; hostnames?: string[]; rules?: Rule[] };
  status?: { parents?: RouteParentStatus[] };
}
