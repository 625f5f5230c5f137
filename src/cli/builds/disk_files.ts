import type { BuildFiles } from "../../apps/deploy/builds/build_files.ts";
import type { Cli } from "../cli.ts";
import { readUserFile } from "../read_file.ts";
import { repositoryOnDisk } from "./tracked_files.ts";

/** Reads a build's Dockerfile, secrets and contexts from the user's disk. */
export const diskBuildFiles = (cli: Cli): BuildFiles => ({
  repository: repositoryOnDisk(cli),
  kindOf: (path) => cli.env.files.kindOf(path),
  readFile: (path) => readUserFile(cli.env.disk, path),
  // The trailing slash makes this work if `directory` is a symbolic link.
  walk: (directory, shouldEnter) => cli.env.files.walk(`${directory}/`, shouldEnter),
});
