import { Command } from "@commander-js/extra-typings";
import { cancelRollback, rollBack } from "../../../data/volumes/pool/snapshot_rollback.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Roll a replicated volume, and the other volumes of its pods, back to a snapshot. The pods restart, and the replaced data is kept",
    )
    .argument("<claim>", "Name of the PersistentVolumeClaim")
    .argument("[snapshot]", "Name of the snapshot")
    .option("--force", "Also stop running pods of Jobs, and pods with restartPolicy Never")
    .option("--allow-mixed", "Roll back even if the pods have other volumes without a snapshot of the same instant")
    .option("--cancel", "Undo an interrupted rollback, and let the pods start")
    .addHelpText("after", "\nExample:\n  wherry volume rollback data-db-0 before-upgrade -n shop")
    .action(async (name, snapshot, { force, allowMixed, cancel }) => {
      if ((snapshot === undefined) === (cancel === undefined))
        throw new UsageError("specify either a snapshot or --cancel");
      rejectEmptyNamespace(cli.flags);
      const claim = { namespace: (await cli.session()).namespace, name };
      const cluster = await connectVolumeCluster(cli);
      if (snapshot === undefined) {
        const isCancelled = await cancelRollback(cluster, claim);
        return cli.print(
          isCancelled ? `rollback of claim "${name}" cancelled` : `claim "${name}" has no interrupted rollback`,
        );
      }
      const report = (line: string) => void cli.print(line);
      const {
        claims,
        keptAs: replacedDataSnapshot,
        replicationProblem,
      } = await rollBack(cluster, claim, snapshot, {
        force,
        allowMixed,
        report,
      });
      for (const each of claims) await cli.print(`claim "${each}" rolled back to snapshot "${snapshot}"`);
      await cli.print(`The replaced data is kept as snapshot "${replacedDataSnapshot}" until you delete it.`);
      if (replicationProblem !== undefined)
        await cli.warn(
          `Warning: a failover would undo the rollback until the standby has the result: ${replicationProblem}`,
        );
    });
}
