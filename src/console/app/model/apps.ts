/** The cluster's apps, with what the console shows about each. Pure. */

import { type ClusterApp, type ClusterObjects, clusterApps } from "../../../diagnosis/apps.ts";
import type { HealthState } from "../../../diagnosis/diagnosis.ts";
import type { RouteChecks } from "../../../diagnosis/reachability.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";

export type { ClusterObjects };

export type AppHealth = "good" | "starting" | "bad" | "idle";

const badges: Readonly<Record<HealthState, AppHealth>> = {
  healthy: "good",
  starting: "starting",
  degraded: "bad",
  down: "bad",
  failed: "bad",
  completed: "idle",
  stopped: "idle",
};

export interface App extends ClusterApp {
  readonly ready: number;
  readonly wanted: number;
  readonly health: AppHealth;
  /** "nginx:1.27", without the registry. */
  readonly images: readonly string[];
  readonly addresses: readonly Address[];
}

export interface Address {
  readonly text: string;
  /** Where a browser can go. */
  readonly url?: string;
}

export function appsOf(objects: ClusterObjects, nowMs: number, checks?: RouteChecks): App[] {
  return clusterApps(objects, nowMs, checks).map((app) => ({
    ...app,
    ready: app.status.ready,
    wanted: app.status.wanted,
    health: badges[app.status.state],
    images: app.template.containers.map(({ image = "" }) => shortImage(image)),
    addresses: [...app.ingresses.flatMap(ingressAddresses), ...app.services.flatMap(serviceAddresses)],
  }));
}

function ingressAddresses({ spec }: Observed<Ingress>): Address[] {
  const secure = new Set((spec.tls ?? []).flatMap(({ hosts = [] }) => hosts));
  return (spec.rules ?? []).flatMap(({ host, http }) => {
    if (!host) return [];
    const path = http?.paths[0]?.path ?? "/";
    const url = `${secure.has(host) ? "https" : "http"}://${host}${path === "/" ? "" : path}`;
    return [host.startsWith("*") ? { text: url } : { text: url, url }];
  });
}

function serviceAddresses({ spec, status, metadata }: Observed<Service>): Address[] {
  const ports = spec.ports ?? [];
  const outside = status.loadBalancer?.ingress ?? [];
  if (spec.type === "LoadBalancer" && outside.length > 0)
    return ports.map(({ port, protocol }) => {
      const text = `${outside[0]?.ip || outside[0]?.hostname}:${port}`;
      return protocol === "UDP" ? { text: `${text}/UDP` } : { text, url: `http://${text}` };
    });
  if (spec.type === "NodePort") return ports.map(({ nodePort }) => ({ text: `node port ${nodePort}` }));
  return ports.map(({ port }) => ({ text: `${metadata.name}.${metadata.namespace}:${port}` }));
}

/** "registry.example.com/team/shop:1.2" is "shop:1.2" to people. */
export function shortImage(image: string): string {
  const name = image.slice(image.lastIndexOf("/") + 1);
  return name.includes("@sha256:") ? `${name.slice(0, name.indexOf("@"))}@${name.slice(-8)}` : name;
}
