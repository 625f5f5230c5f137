/**
 * Builds the console's list of apps. An app is a workload together with its pods, Services and Ingresses. The functions
 * here are pure.
 */

import { type ClusterApp, type ClusterObjects, clusterApps } from "../../../health/diagnosis/apps.ts";
import type { HealthState } from "../../../health/diagnosis/diagnosis.ts";
import type { ReachabilityEvidence } from "../../../health/diagnosis/reachability.ts";
import { type Address, addressesOf } from "./addresses.ts";

export type { ClusterObjects };

export type AppHealth = "good" | "starting" | "bad" | "idle";

const healthByState: Readonly<Record<HealthState, AppHealth>> = {
  healthy: "good",
  starting: "starting",
  degraded: "bad",
  down: "bad",
  failed: "bad",
  completed: "idle",
  stopped: "idle",
};

export interface App extends ClusterApp {
  /** The number of ready pods. */
  readonly ready: number;
  /** The desired number of pods. */
  readonly wanted: number;
  readonly health: AppHealth;
  /** Image names without the registry, such as "nginx:1.27". */
  readonly images: readonly string[];
  readonly addresses: readonly Address[];
}

export function appsOf(objects: ClusterObjects, nowMs: number, reachability?: ReachabilityEvidence): App[] {
  return clusterApps(objects, nowMs, reachability).map((app) => ({
    ...app,
    ready: app.status.ready,
    wanted: app.status.wanted,
    health: healthByState[app.status.state],
    images: app.template.containers.map(({ image = "" }) => shortImage(image)),
    addresses: addressesOf(app),
  }));
}

/** Shortens "registry.example.com/team/shop:1.2" to "shop:1.2". */
export function shortImage(image: string): string {
  const name = image.slice(image.lastIndexOf("/") + 1);
  return name.includes("@sha256:") ? `${name.slice(0, name.indexOf("@"))}@${name.slice(-8)}` : name;
}
