import { defineGatewayApiKind } from "./gateway_kind.ts";
import type { BackendRef, Route } from "./route.ts";

/** A TLSRoute, TCPRoute or UDPRoute. Only a TLSRoute has hostnames. */
export type StreamRoute = Route<{ name?: string | undefined; backendRefs?: BackendRef[] }>;

const streamRouteKind = (kind: string) =>
  defineGatewayApiKind<StreamRoute>({ version: "v1", kind, plural: `${kind.toLowerCase()}s`, namespaced: true });

export const tlsRouteKind = streamRouteKind("TLSRoute");
export const tcpRouteKind = streamRouteKind("TCPRoute");
export const udpRouteKind = streamRouteKind("UDPRoute");
