import { defineGatewayApiKind } from "./gateway_kind.ts";
import type { BackendRef, Route, RouteFilter, ValueMatch } from "./route.ts";

export interface HttpRouteMatch {
  path?: { type?: string | undefined; value?: string | undefined };
  method?: string | undefined;
  headers?: ValueMatch[];
  queryParams?: ValueMatch[];
}

export interface HttpRouteRule {
  name?: string | undefined;
  matches?: HttpRouteMatch[];
  filters?: RouteFilter[];
  backendRefs?: BackendRef[];
  retry?: { codes?: number[]; attempts?: number | undefined; backoff?: string | undefined };
  /** This field exists only in the Gateway API's experimental channel. */
  sessionPersistence?: object;
  timeouts?: { request?: string | undefined; backendRequest?: string | undefined };
}

export type HTTPRoute = Route<HttpRouteRule>;

export const httpRouteKind = defineGatewayApiKind<HTTPRoute>({
  version: "v1",
  kind: "HTTPRoute",
  plural: "httproutes",
  namespaced: true,
});
