/** The systems that Wherry is built for. The server runs only on Linux, and the client on all of them. */
import type { Architecture } from "../src/env/architecture.ts";

export type System = "linux" | "darwin" | "windows";
export type Platform = `${System}-${Architecture}`;

export const clientPlatforms = [
  "darwin-amd64",
  "darwin-arm64",
  "linux-amd64",
  "linux-arm64",
  "windows-amd64",
] as const satisfies readonly Platform[];

export type ClientPlatform = (typeof clientPlatforms)[number];

export const executableSuffix = (platform: Platform): string => (platform.startsWith("windows") ? ".exe" : "");
