import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { inspect, olderServer } from "../../check/inspection.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { type Bundle, deployCommandOf } from "../../model/bundle.ts";
import { findFork } from "../../model/record/find_fork.ts";
import type { Plan } from "../../plan/facts/plan.ts";
import { hasBackupDestination, isAdministrator } from "../rehearsal/requirements.ts";

/** Returns whether the plan has an upgrade that must be rehearsed. Throws DeployError if an upgrade cannot work. */
export async function checkUpgrades(
  context: DeployContext,
  bundle: Bundle,
  { upgrades = [] }: Plan,
  skipsRehearsal = false,
) {
  const { api } = context;
  // A fork is a copy already, and cannot be forked.
  const rehearses = upgrades.length > 0 && !skipsRehearsal && (await findFork(api, bundle.namespace)) === undefined;
  for (const { service, workload } of upgrades) {
    const refusal = (cause: string) => new DeployError({ because: `the upgrade of ${service} ${cause}` });
    const orSkip = `or upgrade untried with "${deployCommandOf(bundle)} --skip-rehearsal"`;
    if (rehearses && !(await isAdministrator(api)))
      throw refusal(`is rehearsed, and only administrators can rehearse. Ask one to deploy it, ${orSkip}`);
    if (rehearses && !(await hasBackupDestination(api)))
      throw refusal(
        `is rehearsed on a backup, and the cluster has no backup destination. Set one with "wherry backup schedule @daily --to DIRECTORY", ${orSkip}`,
      );
    // A stopped database can be upgraded too. A lack of room then only fails the copy.
    const facts = await inspect(context, bundle, service).catch((error: unknown) => {
      if (isNotFound(error)) throw refusal(`cannot run: ${olderServer}`);
    });
    // A replicated volume reports the room below its own size, which the copy does not share.
    const isReplicated = bundle.manifests.some(({ name, object }) => name === workload && hasFailoverMark(object));
    const neededBytes = (facts?.totalBytes ?? 0) * (rehearses ? 2 : 1);
    if (facts?.roomBytes !== undefined && facts.roomBytes < neededBytes && !isReplicated)
      throw refusal(
        `needs ${formatBytes(neededBytes)} for ${rehearses ? "the two copies of its rehearsal" : "a copy of its data"}, and its server has room for ${formatBytes(facts.roomBytes)}. Free some space`,
      );
  }
  return rehearses;
}
