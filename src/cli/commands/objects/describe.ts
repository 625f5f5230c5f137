import { Command } from "@commander-js/extra-typings";
import { readAnyList } from "../../../client/rest/object.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { describerOf } from "../../describe/describer.ts";
import { ExitError, formatError } from "../../errors.ts";
import { allNamespacesOption, collect, kustomizeOption, selectorOption } from "../../flags.ts";
import { parseTargets } from "../../objects/resource_args.ts";
import { type SelectedObject, selectObjects } from "../../objects/selection.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the details and events of an object, or of all objects of a type")
    .argument("[target...]", "TYPE [NAME...] or TYPE/NAME...")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(allNamespacesOption)
    .addOption(selectorOption)
    .addHelpText("after", "\nExample:\n  wherry describe pod web")
    .action(async (args, flags) => {
      const { api, namespace } = await cli.session();
      const hasExplicitTargets =
        flags.filename !== undefined ||
        args.some((arg) => arg.includes("/")) ||
        args.length > 1 ||
        flags.selector !== undefined;
      const targets = hasExplicitTargets
        ? await selectObjects(cli, args, "describe", { ...flags, emptySelectorMatchesAll: true })
        : await selectObjects(cli, args, "describe", { ...flags, all: true });
      const nowMs = cli.env.clock.now();
      const failures: string[] = [];
      let first = true;
      for (const target of targets) {
        for (const match of await resolveByNamePrefix(cli, target)) {
          const isPrefixMatch = match.name !== target.name;
          const describe = await describerOf(match.kind);
          try {
            const lines = await describe({ api, ...match, nowMs });
            const text = alignTabs(lines.join("\n"), kubectlDescribeTabStops);
            // Match kubectl's spacing: two blank lines between objects, but one blank line after each object found by
            // name prefix.
            await cli.print(isPrefixMatch ? `${text}\n` : first ? text : `\n\n${text}`);
            first = false;
          } catch (error) {
            failures.push(formatError(error));
          }
        }
      }
      for (const failure of failures) await cli.warn(failure);
      if (failures.length > 0) throw new ExitError(1);
      if (targets.length === 0) {
        const isClusterWide =
          flags.allNamespaces === true || !parseTargets(cli.kinds, args, "describe")[0]?.kind.namespaced;
        await cli.warn(isClusterWide ? "No resources found" : `No resources found in ${namespace} namespace.`);
      }
    });
}

/**
 * Returns the target if it exists. Otherwise returns the objects whose names start with the target's name, as kubectl
 * does.
 */
async function resolveByNamePrefix(cli: Cli, target: SelectedObject): Promise<readonly SelectedObject[]> {
  const { api } = await cli.session();
  const { items } = await readAnyList(api, target.kind, target.namespace, {
    fieldSelector: `metadata.name=${target.name}`,
  }).catch((error: unknown) => {
    if (isNotFound(error)) return { items: [] };
    throw error;
  });
  if (items.length > 0) return [target];
  const all = await readAnyList(api, target.kind, target.namespace, {});
  const names = all.items.map(({ metadata }) => metadata?.name ?? "").filter((name) => name.startsWith(target.name));
  return names.length > 0 ? names.map((name) => ({ ...target, name })) : [target];
}
