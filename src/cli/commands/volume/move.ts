import { Command, Option } from "@commander-js/extra-typings";
import { cancelMove, moveVolume } from "../../../data/volumes/move/move.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { progressText } from "../../images/progress.ts";
import { resolveVolumeArgument } from "../../volumes/volume_argument.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Move a volume to another node, with the other volumes that its pods use. The data is copied while the pods run; they stop only while the last changes are copied. The old directory goes to the trash",
    )
    .argument("<claim>", "PersistentVolumeClaim, or pv/NAME")
    .option("--to <node>", "Node to move the volume to")
    .option("--force", "Also stop running pods of Jobs, and pods with restartPolicy Never")
    .addOption(
      new Option("--cancel", "Cancel an interrupted move, and let the pods start again").conflicts(["to", "force"]),
    )
    .addHelpText("after", "\nExample:\n  wherry volume move data-db-0 -n shop --to node2")
    .action(async (claim, { to, force, cancel }) => {
      if (to === undefined && !cancel) throw new UsageError("specify the node to move the volume to with --to");
      const cluster = await connectVolumeCluster(cli);
      const { clock, terminal } = cli.env;
      const volume = await resolveVolumeArgument(cli, cluster.client, claim);
      const { name } = volume.metadata;
      const clearLine = terminal.outputIsTerminal ? "\r\u001b[K" : "";
      const report = (line: string) => void cli.warn(clearLine + line);
      if (to === undefined) {
        const wasMoving = await cancelMove(cluster, name, { report });
        return cli.print(wasMoving ? `move of volume "${claim}" cancelled` : `volume "${claim}" is not being moved`);
      }
      const startMs = clock.monotonicMs();
      const onProgress = (bytes: number, total: number) => {
        if (terminal.outputIsTerminal)
          void terminal.writeError(clearLine + progressText(to, bytes, total, clock.monotonicMs() - startMs));
      };
      const moved = await moveVolume(cluster, name, to, { force, report, onProgress });
      await cli.print(moved ? `volume "${claim}" moved to ${to}` : `volume "${claim}" is already on ${to}`);
    });
}
