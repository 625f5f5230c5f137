/** Finds the programs that are installed on this host. */
import { accessSync, constants } from "node:fs";
import { homedir } from "node:os";

/** The directories in which packages install Docker's CLI plugins. They are not on the PATH. */
const dockerPluginDirectories = ["/usr/local/lib", "/usr/local/libexec", "/usr/lib", "/usr/libexec"].map(
  (directory) => `${directory}/docker/cli-plugins`,
);

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Returns the program's path. Also searches the sbin directories, which a user's PATH may lack. */
export function findProgram(name: string, otherDirectories: readonly string[] = []): string | undefined {
  const directories = [...(process.env.PATH ?? "").split(":"), "/usr/sbin", "/sbin", ...otherDirectories];
  return directories.map((directory) => `${directory}/${name}`).find(isExecutable);
}

/**
 * Returns the path of Docker's buildx plugin. Like Docker's CLI, this also searches the user's own plugin directory.
 */
export function findBuildx(): string | undefined {
  const userPlugins = `${process.env.DOCKER_CONFIG || `${homedir()}/.docker`}/cli-plugins`;
  return findProgram("docker-buildx", [...dockerPluginDirectories, userPlugins]);
}
