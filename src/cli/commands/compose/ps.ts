import { Option } from "@commander-js/extra-typings";
import { objectName } from "../../../apps/compose/project/names.ts";
import { readList } from "../../../client/rest/object.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Cli } from "../../cli.ts";
import { containerRow, type Row, rowsForServicesWithoutPods } from "../../compose/container_rows.ts";
import { findServices, listContainers, listOneOffContainers } from "../../compose/containers.ts";
import { composeCommand } from "../../compose/project_flags.ts";
import { findTarget, projectSelector } from "../../compose/target.ts";
import { UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { compileGoTemplate } from "../../output/go_template.ts";
import { alignTabs } from "../../output/tab_writer.ts";

const states = ["paused", "restarting", "removing", "running", "dead", "created", "exited"];
const defaultTableFormat =
  "table {{.Name}}\t{{.Image}}\t{{.Command}}\t{{.Service}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}";

export function define(cli: Cli) {
  return composeCommand("List a project's containers, each under the name of its pod")
    .argument("[service...]", "Services to list (default: all)")
    .option("-a, --all", "Also list exited containers, stopped services and the containers of run")
    .option("-q, --quiet", "Print only Docker's container IDs")
    .option("--services", "Print only the names of the services")
    .option("--status <state>", "List only containers in this state, such as running or exited; repeatable", collect)
    .option("--filter <status=state>", "Same as --status")
    .option(
      "--format <format>",
      "Output format: table, json, or a Go template, optionally after the word table",
      "table",
    )
    .option("--no-trunc", "Do not shorten IDs and commands")
    .option("--orphans", "List services that are no longer in the Compose file; --orphans=false hides them", true)
    .addOption(new Option("--no-orphans").hideHelp())
    .addHelpText("after", "\nExample:\n  wherry compose ps --format json")
    .action(async (serviceArguments, flags) => {
      const stateFilters = [
        ...(flags.status ?? []),
        ...(flags.filter === undefined ? [] : [flags.filter.replace(/^status=/, "")]),
      ];
      const invalidState = stateFilters.find((state) => !states.includes(state));
      if (invalidState !== undefined)
        throw new UsageError(`"${invalidState}" is not a container state: use ${states.join(", ")}`);
      const format = flags.format === "table" ? defaultTableFormat : flags.format.replaceAll("\\t", "\t");
      if (format !== "json" && !format.includes("{{"))
        throw new UsageError(`--format must be table, json or a template such as {{.Name}}, not "${format}"`);
      const target = await findTarget(cli, flags);
      const { api } = await cli.session();
      const services = await findServices(cli, target, serviceArguments, { isLimitedToFile: !flags.orphans });
      const kubernetesServices = await readList(api, serviceKind, target.namespace, {
        labelSelector: projectSelector(target.name),
      });
      const rowContext = {
        target,
        services,
        kubernetesServices,
        nowMs: cli.env.clock.now(),
        shouldTruncate: flags.trunc,
      };
      const containers = [
        ...(await listContainers(cli, target)),
        ...(flags.all ? await listOneOffContainers(cli, target) : []),
      ];
      const isListed = ({ State, Service }: Row) =>
        (services.selected.has(objectName(Service)) || (serviceArguments.length === 0 && flags.orphans)) &&
        (stateFilters.length > 0 ? stateFilters.includes(State) : flags.all || State !== "exited");
      const rows = [
        ...containers.map((container) => containerRow(rowContext, container)),
        ...rowsForServicesWithoutPods(rowContext, containers),
      ]
        .filter(isListed)
        .sort((a, b) => a.Service.localeCompare(b.Service));
      let lines: string[];
      if (flags.quiet)
        lines = containers
          .filter((container) => container.id && isListed(containerRow(rowContext, container)))
          .map(({ id }) => id);
      else if (flags.services) lines = [...new Set(rows.map(({ Service }) => Service))];
      else if (format === "json") lines = rows.map((row) => JSON.stringify(row));
      else if (format.startsWith("table ")) lines = [tableOf(format.slice("table ".length), rows)];
      else lines = rows.map(compileGoTemplate(format));
      for (const line of lines) await cli.print(line);
    });
}

function tableOf(template: string, rows: readonly Row[]): string {
  const header = template.replaceAll(/\{\{\s*\.(\w+)\s*\}\}/g, (_, key: string) =>
    key === "RunningFor" ? "CREATED" : key.toUpperCase(),
  );
  return alignTabs([header, ...rows.map(compileGoTemplate(template))].join("\n"), { minWidth: 10, padding: 3 });
}
