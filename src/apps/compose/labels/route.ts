import type { TlsMode } from "../../../wherry_api/networking/tls_annotation.ts";
import type { LabelMiddleware } from "./traefik_middlewares.ts";

export interface Route {
  readonly hosts: readonly string[];
  readonly path: string;
  /** If undefined, `chooseRoutePort` chooses it, or else the node takes it from the image. */
  readonly port: number | undefined;
  readonly tls: TlsMode | undefined;
  /** What the labels say about HTTP requests, if anything. */
  readonly http?: "serve" | "redirect" | undefined;
  /** How `tls` differs from what the labels ask for, and what to do. It follows the hostname in a note. */
  readonly tlsNote?: string | undefined;
  /** Why the route cannot be served. */
  readonly unsupportedReason: string | undefined;
  /** True if the Service targets `port` by name instead of by number. See `namedDomainPort`. */
  readonly isPortNamed?: boolean;
  readonly router?: LabelRouter;
}

/** What a Traefik router says beyond a plain Ingress rule. */
export interface LabelRouter {
  /** False if the service's routers need no more than `--host` gives, apart from compression and priorities. */
  readonly isStrict: boolean;
  /** True if a version before 0.3.0 refused the labels, and advised an Ingress from `expose` instead. */
  readonly wasRefused: boolean;
  readonly isExact: boolean;
  readonly isLogDisabled?: boolean;
  readonly scheme?: "http" | "https" | undefined;
  readonly priority?: number | undefined;
  /** The router's list, in order. */
  readonly names: readonly string[];
  /** Includes the middlewares of chains. */
  readonly middlewares: readonly LabelMiddleware[];
}

/** Stands for labels that cannot be served, and that belong to no one route. */
export const refusedRoute = (unsupportedReason: string): Route => ({
  hosts: [],
  path: "/",
  port: undefined,
  tls: undefined,
  unsupportedReason,
});

export const isHostname = (host: string): boolean =>
  /^(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/.test(host) && !/^[\d.]+$/.test(host);

export const wordsOf = (text = ""): string[] => text.split(/[\s,]+/).filter((word) => word !== "");
