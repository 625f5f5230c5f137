import type { BuildFiles } from "../../apps/load/builds/files/build_files.ts";
import type { Cli } from "../cli.ts";
import { readUserFile } from "../read_file.ts";
import { checkoutOf } from "./checkout.ts";
import { repositoryOnDisk } from "./tracked_files.ts";

/** Reads a build's Dockerfile, secrets and contexts from the user's disk. */
export const diskBuildFiles = (cli: Cli): BuildFiles => ({
  repository: repositoryOnDisk(cli),
  kindOf: async (path) => cli.env.files.kindOf(await checkoutOf(cli).follow(path)),
  readFile: async (path) => readUserFile(cli.env.disk, await checkoutOf(cli).follow(path)),
  async *walk(directory, shouldEnter) {
    // The trailing slash makes this work if `directory` is a symbolic link.
    yield* checkoutOf(cli).walk(`${await checkoutOf(cli).follow(directory)}/`, shouldEnter);
  },
});
