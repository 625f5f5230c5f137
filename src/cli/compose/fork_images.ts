/** Keeps commands in a fork from moving Docker tags, which all apps on a node share. */
import { findFork } from "../../apps/model/record/find_fork.ts";
import type { Cli } from "../cli.ts";

export const isInFork = async (cli: Cli, namespace: string): Promise<boolean> =>
  (await findFork((await cli.session()).api, namespace)) !== undefined;

export const newVersionAdvice = "To try another version, name its tag or digest in the Compose file";

export const movedTagError = (namespace: string, action: string, advice: string): Error =>
  new Error(
    `nothing was changed, because ${namespace} is a fork, and ${action} would replace images that production uses too. ${advice}`,
  );
