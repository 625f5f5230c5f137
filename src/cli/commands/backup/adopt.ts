import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import { describeRetention } from "../../../data/backup/retention.ts";
import { adoptBackups, resumeDestinations } from "../../../data/volumes/backup/adoption.ts";
import { backupNameIn } from "../../backup/backup_name.ts";
import { endPractice } from "../../backup/end_practice.ts";
import { clientOf, findSchedule } from "../../backup/schedule.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { adoptRelay } from "../../relay/adopt_relay.ts";

const ClusterIdResponse = z.object({ clusterId: z.string() });

export function define(cli: Cli) {
  return new Command()
    .description(
      "Adopt existing backups, so that the schedule counts and prunes them. On a restored cluster, this says that it replaces the original, resumes its backups, ends its quarantine and takes over its relay",
    )
    .argument("[files...]", "Backups to adopt (default: all of this cluster's scheduled backups so far)")
    .addHelpText(
      "after",
      "\nDo not run this in a cluster that you restored for practice: the backups of the original cluster would be pruned, and its relay would refuse it.\n\nExamples:\n  wherry backup adopt\n  wherry backup adopt wherry-20261123T120000Z.tar.gz.age",
    )
    .action(async (fileArguments) => {
      const { api } = await cli.session();
      const client = clientOf(api);
      const nowMs = cli.env.clock.now();
      const schedule = await findSchedule(api);
      const resume = async () => {
        const resumed = await resumeDestinations(client, nowMs);
        if (resumed.length > 0) await cli.print(`This cluster may now write backups to ${resumed.join(", ")}`);
        const hasEndedPractice = await endPractice(cli);
        return (await adoptRelay(cli)) || hasEndedPractice || resumed.length > 0;
      };
      if (schedule === undefined) {
        if (fileArguments.length === 0 && (await resume())) return;
        throw new UsageError("the cluster has no backup schedule: see wherry backup schedule --help");
      }
      const files = fileArguments.map((file) => backupNameIn(cli, schedule.to, file));
      const { clusterId } = ClusterIdResponse.parse(await api.json({ method: "GET", path: "/wherry/v1/members" }));
      await adoptBackups(client, schedule, { clusterId, files, nowMs });
      await resume();
      const adoptedText = files.length === 0 ? "this cluster's earlier scheduled backups" : files.join(", ");
      await cli.print(`Adopted in ${schedule.to}: ${adoptedText}`);
      await cli.print(
        `After the next backup, all but ${describeRetention(schedule)} are deleted. Failed backups do not count, and each item's last good backup is kept, as are the bases of continuous backups.`,
      );
    });
}
