/**
 * Builds a command that runs the proxy in a transient systemd scope (systemd.scope(5)), outside its parent's cgroup.
 * Without a scope, stopping the parent's unit would kill the proxy. A separate session (setsid) does not prevent that.
 */

export interface Command {
  readonly executable: string;
  readonly args: readonly string[];
}

/** This path exists if the host was booted with systemd (sd_booted(3)). It is normally absent in a container. */
export const systemdMarkerPath = "/run/systemd/system";

/** The prefix of the names of all proxy scopes. */
const scopePrefix = "wherry-proxy-";

/**
 * Wraps the command in a scope. systemd-run registers its own process and then execs the command, so the command keeps
 * the same PID, output and environment. `id` must be unique, because the previous proxy may still be running in an
 * older scope.
 */
export function wrapInSystemdScope({ executable, args }: Command, id: string, directory: string): Command {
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
