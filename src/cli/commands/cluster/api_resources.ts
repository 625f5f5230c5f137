import { Command, Option } from "@commander-js/extra-typings";
import { type DiscoveredGroup, type DiscoveredResource, discover } from "../../../client/rest/discovery.ts";
import { apiVersionOf } from "../../../kinds/kind.ts";
import type { Cli } from "../../cli.ts";
import { commaSeparated } from "../../flags.ts";
import { outputFormat } from "../../output/formats.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";

interface Row extends DiscoveredResource {
  readonly group: string;
  readonly version: string;
}

export function define(cli: Cli) {
  return new Command()
    .description("List the resource types that the server supports, with their short names")
    .option("--api-group <group>", 'List only resources in this API group ("" is the core group)')
    .option("--namespaced", "List only namespaced resources; --namespaced=false lists only cluster-scoped ones")
    .addOption(new Option("--no-namespaced").hideHelp())
    .addOption(
      new Option(
        "--verbs <verbs>",
        "List only resources that support all of these verbs, such as list,watch",
      ).argParser(commaSeparated),
    )
    .addOption(
      new Option("--categories <names>", "List only resources that are in all of these categories").argParser(
        commaSeparated,
      ),
    )
    .addOption(new Option("--sort-by <column>", "Sort by this column").choices(["name", "kind"] as const))
    .option("--no-headers", "Do not print column headers")
    .option("-o, --output <format>", "Output format: wide, name, json or yaml")
    .addHelpText("after", "\nExample:\n  wherry api-resources --api-group=apps")
    .action(async (flags) => {
      const format = await outputFormat(cli, flags);
      const { api } = await cli.session();
      const groups = [...(await discover(api, "/api")), ...(await discover(api, "/apis"))];
      const sortKey = ({ group, responseKind }: Row) =>
        flags.sortBy === "name" ? "" : flags.sortBy === "kind" ? responseKind.kind : group;
      const rows = groups
        .flatMap(preferredVersionRows)
        .filter(
          ({ group, scope, verbs, categories = [] }) =>
            (flags.apiGroup ?? group) === group &&
            (flags.namespaced ?? scope === "Namespaced") === (scope === "Namespaced") &&
            (flags.verbs ?? []).every((verb) => verbs.includes(verb)) &&
            (flags.categories ?? []).every((category) => categories.includes(category)),
        )
        .sort((a, b) => compareStrings(sortKey(a), sortKey(b)) || compareStrings(a.resource, b.resource));
      if (format.type === "text")
        await cli.env.terminal.write(
          await format.render({
            kind: "APIResourceList",
            apiVersion: "v1",
            groupVersion: "",
            resources: rows.map(toApiResource),
          }),
        );
      else if (format.type === "name") for (const row of rows) await cli.print(fullName(row));
      else {
        const lines = rows.map((row) => cells(row, format.wide));
        if (flags.headers) lines.unshift([...headers, ...(format.wide ? ["VERBS", "CATEGORIES"] : [])]);
        if (lines.length > 0)
          await cli.print(alignTabs(lines.map((line) => line.join("\t")).join("\n"), kubectlTableTabStops));
      }
      const staleVersions = groups.flatMap(({ metadata, versions }) =>
        versions
          .filter(({ freshness }) => freshness === "Stale")
          .map(({ version }) => apiVersionOf(metadata.name, version)),
      );
      if (staleVersions.length > 0)
        throw new Error(
          `unable to retrieve the complete list of server APIs: ${staleVersions.map((each) => `${each}: stale GroupVersion discovery: ${each}`).join(", ")}`,
        );
    });
}

const headers = ["NAME", "SHORTNAMES", "APIVERSION", "NAMESPACED", "KIND"];

function compareStrings(a: string, b: string): number {
  return a === b ? 0 : a < b ? -1 : 1;
}

/** Lists each resource of the group once, in the first version that has it. */
function preferredVersionRows({ metadata, versions }: DiscoveredGroup): Row[] {
  const rows = new Map<string, Row>();
  for (const { version, resources } of versions)
    for (const resource of resources)
      if (!rows.has(resource.resource)) rows.set(resource.resource, { ...resource, group: metadata.name, version });
  return [...rows.values()];
}

function fullName({ group, resource }: Row): string {
  return group === "" ? resource : `${resource}.${group}`;
}

function cells({ group, version, ...row }: Row, wide: boolean): string[] {
  const { resource, shortNames = [], scope, responseKind, verbs, categories = [] } = row;
  const wideCells = wide ? [verbs.join(","), categories.join(",")] : [];
  const namespaced = String(scope === "Namespaced");
  return [resource, shortNames.join(","), apiVersionOf(group, version), namespaced, responseKind.kind, ...wideCells];
}

function toApiResource({ group, version, ...row }: Row) {
  const { resource, shortNames, singularResource, scope, responseKind, verbs, categories } = row;
  return {
    name: resource,
    singularName: singularResource,
    namespaced: scope === "Namespaced",
    ...(group === "" ? {} : { group }),
    version,
    kind: responseKind.kind,
    verbs,
    ...(shortNames === undefined ? {} : { shortNames }),
    ...(categories === undefined ? {} : { categories }),
  };
}
