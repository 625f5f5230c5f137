import { Command, Option } from "@commander-js/extra-typings";
import { projectNameIn } from "../../../apps/load/project/project_namespace.ts";
import { type AnyObject, readAnyList, readList } from "../../../client/rest/object.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { composeProjectLabel } from "../../../wherry_api/storage/image_volumes.ts";
import type { Cli } from "../../cli.ts";
import { containersOf } from "../../compose/containers.ts";
import { workloadKinds } from "../../compose/target.ts";
import { UsageError } from "../../errors.ts";
import { alignTabs } from "../../output/tab_writer.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the Compose projects in all namespaces")
    .option("-a, --all", "Also list projects that have only stopped or exited services")
    .option("-q, --quiet", "Print only the names")
    .option("--filter <name=text>", "List only projects whose name contains the text")
    .addOption(new Option("--format <format>", "Output format").choices(["table", "json"]).default("table"))
    .addHelpText("after", "\nExample:\n  wherry compose ls -a")
    .action(async (flags) => {
      if (flags.filter?.startsWith("name=") === false)
        throw new UsageError(`--filter must be name=TEXT, not "${flags.filter}"`);
      const { api } = await cli.session();
      const listOptions = { labelSelector: composeProjectLabel };
      const { namespace } = cli.flags;
      const lists = await Promise.all(workloadKinds.map((kind) => readAnyList(api, kind, namespace, listOptions)));
      const pods = await readList(api, podKind, namespace, listOptions);
      const keyOf = ({ metadata }: Pick<AnyObject, "metadata">) =>
        `${metadata?.labels?.[composeProjectLabel]} ${metadata?.namespace}`;
      const keys = new Set(lists.flatMap(({ items }) => items.map(keyOf)).sort());
      const pendingRows = [...keys].map(async (key) => {
        const [label = "", Namespace = ""] = key.split(" ");
        const Name = (await projectNameIn(api, Namespace, label)) ?? label;
        const states = containersOf(pods.filter(({ metadata }) => keyOf({ metadata: { ...metadata } }) === key))
          .map(({ state }) => state)
          .filter((state) => flags.all || state !== "exited");
        const counts = [...Map.groupBy(states.sort(), (state) => state)].map(
          ([state, { length }]) => `${state}(${length})`,
        );
        const isListed = (flags.all || states.length > 0) && Name.includes(flags.filter?.slice("name=".length) ?? "");
        return isListed ? [{ Name, Status: counts.join(", ") || "stopped", Namespace }] : [];
      });
      const rows = (await Promise.all(pendingRows)).flat();
      if (flags.quiet) for (const { Name } of rows) await cli.print(Name);
      else if (flags.format === "json") await cli.print(JSON.stringify(rows));
      else {
        const lines = ["NAME\tSTATUS\tNAMESPACE", ...rows.map((row) => Object.values(row).join("\t"))];
        await cli.print(alignTabs(lines.join("\n"), { minWidth: 20, padding: 3 }));
      }
    });
}
