import { processArchitecture } from "../../env/architecture.ts";
import { versionMetadata } from "../../lib/version.ts";
import { buildResponse } from "./respond.ts";

export interface BuildInfo {
  /** Wherry's own version: "0.1.0". */
  readonly version: string;
  readonly gitCommit?: string;
  /** RFC 3339. */
  readonly buildDate?: string;
  /** The JavaScript runtime, such as "bun 1.4.5". */
  readonly runtime?: string;
  /** The OS and architecture, such as "linux/arm64". Defaults to the platform of this process. */
  readonly platform?: string;
}

/** The minor version of the Kubernetes API that Wherry implements. */
export const kubernetesMinor = 37;

/** Returns the Kubernetes version with Wherry's version as build metadata, such as "v1.37.0+wherry.0.2.0.g1a2b3c4d". */
export function gitVersion(build: BuildInfo): string {
  return `v1.${kubernetesMinor}.0+${versionMetadata(build.version)}`;
}

/**
 * Serves GET /version. The JSON is always pretty-printed, because some scripts search for `"gitVersion":` followed by a
 * space.
 */
export function versionResponse(build: BuildInfo): Response {
  const bytes = new TextEncoder().encode(JSON.stringify(versionInfo(build), null, 2));
  return buildResponse({ code: 200, contentType: "application/json", bytes });
}

/** The fields of apimachinery's version.Info. */
export function versionInfo(build: BuildInfo) {
  return {
    major: "1",
    minor: String(kubernetesMinor),
    emulationMajor: "1",
    emulationMinor: String(kubernetesMinor),
    minCompatibilityMajor: "1",
    minCompatibilityMinor: String(kubernetesMinor - 1),
    gitVersion: gitVersion(build),
    gitCommit: build.gitCommit ?? /\+g([0-9a-f]+)/.exec(build.version)?.[1] ?? "",
    gitTreeState: build.version.includes(".src.") ? "dirty" : "clean",
    buildDate: build.buildDate ?? "1970-01-01T00:00:00Z",
    goVersion: build.runtime ?? "",
    compiler: "bun",
    platform: build.platform ?? `linux/${processArchitecture()}`,
  };
}
