/** Gives a test host an executable of its own, which an upgrade can replace. */
import { cp, rename } from "node:fs/promises";
import { join } from "node:path";
import { must } from "./command.ts";
import type { DockerInNamespace } from "./docker_in_namespace.ts";

export const installed = (host: DockerInNamespace): string => join(host.directory, "wherry");

/** Replaces the executable atomically, as install.sh does. */
export async function install(host: DockerInNamespace, from: string): Promise<void> {
  await cp(from, `${installed(host)}.new`);
  await rename(`${installed(host)}.new`, installed(host));
}

export async function versionOf(path: string): Promise<string> {
  return JSON.parse(await must(path, ["version", "--client", "-o", "json"])).clientVersion.version;
}
