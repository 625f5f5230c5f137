import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import { describeRetention } from "../../../additions/backup/retention.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { backupNameIn } from "../../backup/backup_name.ts";
import { findSchedule, writeSchedule } from "../../backup/schedule.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";

/**
 * The part of the /wherry/v1/members response that has the cluster ID. This command stores the ID next to the list of
 * adopted backups, and only the cluster with that ID may prune them. A cluster that is restored from a backup gets a
 * new ID, so it cannot prune the backups that the original cluster adopted.
 */
const ClusterIdResponse = z.object({ clusterId: z.string() });

export function define(cli: Cli) {
  return new Command()
    .description("Adopt existing backups in the schedule's destination, so that the schedule counts and prunes them")
    .argument("[files...]", "Backups to adopt (default: all of this cluster's scheduled backups so far)")
    .addHelpText(
      "after",
      "\nDo not run this in a restore drill: the backups of the original cluster would be pruned.\n\nExamples:\n  wherry backup adopt\n  wherry backup adopt wherry-20261123T120000Z.tar.gz.age",
    )
    .action(async (fileArguments) => {
      const { api } = await cli.session();
      const schedule = await findSchedule(api);
      if (schedule === undefined)
        throw new UsageError("the cluster has no backup schedule: see wherry backup schedule --help");
      const files = fileArguments.map((file) => backupNameIn(cli, schedule.to, file));
      const { clusterId } = ClusterIdResponse.parse(await api.json({ method: "GET", path: "/wherry/v1/members" }));
      const previouslyAdopted = schedule.adopted?.clusterId === clusterId ? schedule.adopted : undefined;
      const adopted = {
        clusterId,
        until: files.length === 0 ? rfc3339(cli.env.clock.now()) : previouslyAdopted?.until,
        files: [...new Set([...(previouslyAdopted?.files ?? []), ...files])],
      };
      await writeSchedule(api, { ...schedule, adopted });
      const adoptedText = files.length === 0 ? "this cluster's earlier scheduled backups" : files.join(", ");
      await cli.print(`Adopted in ${schedule.to}: ${adoptedText}`);
      await cli.print(
        `After the next backup, all but ${describeRetention(schedule)} are deleted. Failed backups do not count, and each item's last good backup is kept.`,
      );
    });
}
