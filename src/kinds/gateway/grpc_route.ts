import { defineGatewayApiKind } from "./gateway_kind.ts";
import type { BackendRef, Route, RouteFilter, ValueMatch } from "./route.ts";

export interface GrpcRouteMatch {
  method?: { type?: string | undefined; service?: string | undefined; method?: string | undefined };
  headers?: ValueMatch[];
}

export interface GrpcRouteRule {
  name?: string | undefined;
  matches?: GrpcRouteMatch[];
  filters?: RouteFilter[];
  backendRefs?: BackendRef[];
}

export type GRPCRoute = Route<GrpcRouteRule>;

export const grpcRouteKind = defineGatewayApiKind<GRPCRoute>({
  version: "v1",
  kind: "GRPCRoute",
  plural: "grpcroutes",
  namespaced: true,
});
