/** Connects `wherry rollback --with-data` to the restore, and to the person who loses writes. */

import {
  type DataRollbackRequest,
  planDataRollback,
  runDataRollback,
} from "../../apps/judge/rollback/data_rollback.ts";
import type { RunOptions } from "../../apps/judge/rollback/manual_rollback.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import { planReleaseData } from "../../data/volumes/releases/release_data.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { createRestoreContext } from "../backup/restore_context.ts";
import type { Cli } from "../cli.ts";
import { needsYes, withFailure } from "../errors.ts";
import { printableLines } from "../output/printable_lines.ts";
import { acceptsHazards, canAskAboutHazards } from "../settings/hazard_prompt.ts";

export async function planRollbackWithData(cli: Cli, context: DeployContext, request: DataRollbackRequest) {
  const plan = await planDataRollback(context, request);
  const data = plan.hasData
    ? undefined
    : await planReleaseData(await createRestoreContext(cli), context.api, request.record, plan).catch((error) => {
        throw isForbidden(error)
          ? withFailure(new Error("nothing was changed, because only administrators can restore data"), {
              code: "Forbidden",
            })
          : error;
      });
  const losses = printableLines(data?.losses ?? "The data has been restored already, so only the release is applied.");
  const run = async (options: RunOptions, isConfirmed = false) => {
    if (data !== undefined && cli.events && !isConfirmed)
      throw withFailure(new Error(`nothing was changed. ${losses}`), needsYes);
    if (data === undefined || isConfirmed || !canAskAboutHazards(cli)) await cli.warn(losses);
    else if (!(await acceptsHazards(cli, [{ id: "with-data", text: losses }]))) throw new Error("nothing was changed");
    return runDataRollback(context, plan, data?.restore, options);
  };
  return { plan, losses, run };
}
