import type { BuildFiles } from "../../apps/deploy/builds/build_files.ts";
import type { Cli } from "../cli.ts";
import { readUserFile } from "../read_file.ts";

/** Reads a build's Dockerfile, secrets and contexts from the user's disk. */
export const diskBuildFiles = ({ env }: Cli): BuildFiles => ({
  kindOf: (path) => env.files.kindOf(path),
  readFile: (path) => readUserFile(env.disk, path),
  // The trailing slash makes this work if `directory` is a symbolic link.
  walk: (directory, shouldEnter) => env.files.walk(`${directory}/`, shouldEnter),
});
