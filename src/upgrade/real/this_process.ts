/** Connects a `NodeInstallation` to the running process. */
import { realClock } from "../../env/real/clock.ts";
import { type InstallationOptions, NodeInstallation, whyIrreplaceable } from "./installation.ts";

interface ProcessOptions extends Pick<InstallationOptions, "dataDir" | "version" | "say" | "lock"> {
  /** Why the settings forbid an upgrade, if they do. */
  readonly forbidden: (isCompiled: boolean) => string | undefined;
}

export function installationOfProcess({ forbidden, ...options }: ProcessOptions): NodeInstallation {
  const executable = process.execPath;
  const installation = new NodeInstallation({
    ...options,
    executable,
    args: process.argv.slice(2),
    clock: realClock,
    blocker: async () => forbidden(import.meta.url.includes("$bunfs")) ?? whyIrreplaceable(executable),
    execute: (path, args) => process.execve?.(path, [path, ...args], process.env),
  });
  return installation;
}
