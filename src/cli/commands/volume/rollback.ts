import { Command } from "@commander-js/extra-typings";
import { rollBack } from "../../../volumes/pool/snapshots.ts";
import type { Cli } from "../../cli.ts";
import { volumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Roll a replicated volume back to a snapshot. Its pods restart, and the replaced data is kept")
    .argument("<claim>", "Name of the PersistentVolumeClaim")
    .argument("<snapshot>", "Name of the snapshot")
    .option("--force", "Also stop running pods of Jobs, and pods with restartPolicy Never")
    .addHelpText("after", "\nExample:\n  wherry volume rollback data-db-0 before-upgrade -n shop")
    .action(async (name, snapshot, { force }) => {
      const { namespace } = await cli.session();
      const report = (line: string) => void cli.print(line);
      const { keptAs } = await rollBack(await volumeCluster(cli), { namespace, name }, snapshot, { force, report });
      await cli.print(`claim "${name}" rolled back to snapshot "${snapshot}"`);
      await cli.print(`The replaced data is kept as snapshot "${keptAs}" until you delete it.`);
    });
}
