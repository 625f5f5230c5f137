/** `wherry run APP`: a `compose run --rm` of the app's saved files. */

import { objectName } from "../../apps/compose/project/names.ts";
import { quoted } from "../../health/diagnosis/command_text.ts";
import { requireRoleDeploy } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import { runOneOff } from "../commands/compose/run.ts";
import { withSavedFiles } from "../compose/target.ts";
import { UsageError } from "../errors.ts";
import { composeServicesOf, mainService, selectInstead } from "./selection.ts";

/** `missingImage` is the error if there is no such app. */
export async function runInApp(
  cli: Cli,
  argument: string,
  args: readonly string[],
  { env, command: replacesEntrypoint }: { readonly env?: string[]; readonly command?: true },
  missingImage: string,
): Promise<void> {
  const error = new UsageError(`${missingImage}. Name an app that "wherry apps" lists, or add --image`);
  const selection = await selectInstead(cli, argument, error);
  await requireRoleDeploy(cli, selection.id);
  const project = composeServicesOf(selection, (workload) => ["exec", workload]).target;
  const { name } = await mainService(cli, selection);
  if (args.length === 0)
    throw new UsageError(`specify the command to run, as in: wherry run ${quoted(argument)} -- sh`);
  const target = await withSavedFiles(cli, project);
  const service = Object.keys(target.definition.fullProject.services).find((one) => objectName(one) === name) ?? name;
  const flags = { env, rm: true, entrypoint: replacesEntrypoint && quoted(args[0] ?? "") } as const;
  await runOneOff(cli, async () => target, service, replacesEntrypoint ? args.slice(1) : args, flags);
}
