import { Command, Option } from "@commander-js/extra-typings";
import type { VolumeCluster } from "../../../data/volumes/cluster.ts";
import { volumeSizesOperation } from "../../../data/volumes/listing/volume_sizes.ts";
import { nodeOfVolume } from "../../../data/volumes/restore/placement.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { ageOf, humanDuration } from "../../../lib/duration.ts";
import { forkOf, forkOfLabel } from "../../../wherry_api/storage/fork.ts";
import type { Cli } from "../../cli.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";
import { printable } from "../../output/table.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the forks with their origin, age, size and expiry. With -n, list those of that namespace")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExamples:\n  wherry fork list")
    .action(async ({ output }) => {
      const cluster = await connectVolumeCluster(cli);
      const labelSelector = cli.flags.namespace === undefined ? forkOfLabel : `${forkOfLabel}=${cli.flags.namespace}`;
      const forks = [];
      for (const namespace of (await cluster.client.listAll(namespaceKind, { labelSelector })).items) {
        const { name, creationTimestamp: createdAt, deletionTimestamp } = namespace.metadata;
        const { origin, app, purpose, backup, isComplete, expiresAt, hosts = [] } = forkOf(namespace) ?? {};
        const state = deletionTimestamp ? "deleting" : isComplete ? "ready" : "creating";
        const bytes = await sizeOf(cluster, name).catch(() => undefined);
        forks.push({ name, origin, app, purpose, state, backup, createdAt, expiresAt, hosts, bytes });
      }
      if (output === "json") return cli.print(JSON.stringify({ items: forks }, undefined, 2));
      if (forks.length === 0) return cli.warn("There are no forks. To make one: wherry fork APP NEW");
      const nowMs = cluster.clock.now();
      const rows = forks.map(({ name, origin, app = origin, purpose, state, createdAt, expiresAt, hosts, bytes }) =>
        [
          name,
          app === origin ? origin : `${origin}/${app}`,
          state === "ready" ? purpose : `${purpose} (${state})`,
          ageOf(createdAt, nowMs),
          bytes === undefined ? "-" : formatFileSize(bytes),
          expiresAt === undefined ? "never" : `in ${humanDuration(Math.max(0, Date.parse(expiresAt) - nowMs))}`,
          hosts.join(",") || "-",
        ]
          .map((cell) => printable(String(cell)))
          .join("\t"),
      );
      await cli.print(
        alignTabs(["NAME\tORIGIN\tTYPE\tAGE\tSIZE\tEXPIRES\tHOSTS", ...rows].join("\n"), kubectlTableTabStops),
      );
    });
}

async function sizeOf({ client, nodeRpc }: VolumeCluster, fork: string): Promise<number> {
  const own = (await client.listAll(persistentVolumeKind)).items.filter(
    ({ spec }) => spec.claimRef?.namespace === fork,
  );
  let total = 0;
  for (const [node, found] of Map.groupBy(own, nodeOfVolume)) {
    const volumes = found.map(({ metadata, spec }) => ({ name: metadata.name, path: spec.local?.path }));
    const sizes =
      node === undefined ? {} : await nodeRpc.call(node, volumeSizesOperation, { volumes }, { timeoutMs: 30_000 });
    for (const bytes of Object.values<number>(sizes)) total += bytes;
  }
  return total;
}
