/** Waits for the rollout of `wherry deploy`, and prints its outcome. */
import type { ApplyResult } from "../../additions/deploy/apply.ts";
import type { Bundle } from "../../additions/deploy/bundle.ts";
import type { Preview } from "../../additions/deploy/preview.ts";
import { isComposeWorkloadKind } from "../../additions/deploy/record/workloads.ts";
import { awaitReleaseOrRollBack, type ConcludeOptions } from "../../additions/deploy/releases/conclude.ts";
import type { Cli } from "../cli.ts";
import { composeContext } from "../compose/deployment.ts";
import { printableLines } from "../sources/source_details.ts";
import { printAddresses } from "./addresses.ts";

export interface AppliedApp extends Pick<ConcludeOptions, "variables"> {
  readonly name: string;
  readonly bundle: Bundle;
  readonly result: ApplyResult;
}

export async function printChanges(cli: Cli, { changes, notes }: Preview): Promise<void> {
  for (const note of notes) await cli.warn(`note: ${note}`);
  for (const { object, action } of changes) await cli.print(`${object.kind} ${object.name}: ${action}`);
}

/** Throws if the release has failed, whether or not it was rolled back. */
export async function awaitRolloutAndReport(
  cli: Cli,
  { name, bundle, result, variables }: AppliedApp,
  options: Pick<ConcludeOptions, "timeoutMs" | "rollsBack">,
): Promise<void> {
  for (const { object, reason } of result.preview.kept)
    if (bundle.project === undefined || isComposeWorkloadKind(object))
      await cli.warn(`warning: ${object.kind} ${object.name} is no longer in the files. It is kept, because ${reason}`);
  if (result.isOk) await cli.warn("Waiting for the pods to become ready");
  // Strip control characters from progress lines, because they can include text from containers.
  const context = await composeContext({ ...cli, warn: (line) => cli.warn(printableLines(line)) });
  const conclusion = await awaitReleaseOrRollBack(context, bundle, result, { ...options, via: "cli", variables });
  const releaseLabel = result.release === undefined ? name : `release ${result.release} of ${name}`;
  if (conclusion.outcome === "deployed") {
    await cli.warn(result.release === undefined ? `${name} is up to date` : `Deployed ${releaseLabel}`);
    return printAddresses(cli, bundle);
  }
  const { message, logLines, rolledBackTo, noRollbackReason } = conclusion;
  const lines = [`${releaseLabel} has failed: ${message}`];
  if (logLines.length > 0) lines.push("Last log lines:", ...logLines.map((line) => `  ${line}`));
  if (noRollbackReason !== undefined) lines.push(`It was not rolled back, because ${noRollbackReason}.`);
  lines.push(
    rolledBackTo === undefined
      ? `To see the releases that you can roll back to, run: wherry releases ${name} -n ${bundle.namespace}`
      : `Rolled back to the images and settings of release ${rolledBackTo}. Data in volumes was left as it is.`,
  );
  throw new Error(printableLines(lines.join("\n")));
}
