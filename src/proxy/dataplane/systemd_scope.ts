/**
 * Moves the proxy out of its parent's cgroup. When a unit stops, systemd kills all of its processes, even those in a
 * separate session. A transient scope (systemd.scope(5)) is a separate unit. Pure.
 */

export interface Command {
  readonly executable: string;
  readonly args: readonly string[];
}

/** This path exists if the host was booted with systemd (sd_booted(3)). It is normally absent in a container. */
export const bootedPath = "/run/systemd/system";

/** The prefix of the names of all proxy scopes. */
export const scopePrefix = "wherry-proxy-";

/**
 * Wraps the command in a scope. systemd-run registers its own process and then executes the command, so the PID, output
 * and environment are the command's. `id` must be unique, because an older scope may still hold the previous proxy.
 */
export function inScope({ executable, args }: Command, id: string, directory: string): Command {
  const options = [
    "--scope",
    "--quiet",
    // Unload the scope even if its processes have failed.
    "--collect",
    `--unit=${scopePrefix}${id}.scope`,
    `--description=Wherry's Service proxy for ${directory.replaceAll("%", "%%")}`,
  ];
  return { executable: "systemd-run", args: [...options, "--", executable, ...args] };
}
