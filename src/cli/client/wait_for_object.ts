import * as wait from "../../apps/model/api/wait.ts";
import type { Target } from "../../apps/model/objects/manifest.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "./deploy_context.ts";

/**
 * Watches an object until `isDone` returns true or the timeout expires. Wraps `waitForObject` from
 * apps/model/api/wait.ts, using the command's API connection.
 */
export async function waitForObject(
  cli: Cli,
  target: Target,
  timeoutMs: number,
  isDone: (object: AnyObject | undefined) => boolean | Promise<boolean>,
): Promise<boolean> {
  return wait.waitForObject(await deployContext(cli), target, timeoutMs, isDone);
}

export async function waitForDeletion(cli: Cli, target: Target, uid: string, timeoutMs: number): Promise<void> {
  return wait.waitForDeletion(await deployContext(cli), target, uid, timeoutMs);
}
