/** Finds the programs that are installed on this host. */
import { accessSync, constants } from "node:fs";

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

export const findBuildx = (): string | undefined => findProgram("docker-buildx", dockerPluginDirectories);
