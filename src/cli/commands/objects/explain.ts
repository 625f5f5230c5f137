import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { explainText, type Schema, Schemas } from "../../objects/explain.ts";
import { kindOf } from "../../objects/resource_args.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the server's documentation for a resource type and its fields")
    .argument("[path]", "TYPE, or TYPE.FIELD.FIELD")
    .option("--recursive", "List all nested fields, without descriptions")
    .option("--api-version <version>", "API version to explain, such as apps/v1")
    .addHelpText("after", "\nExample:\n  wherry explain pod.spec.containers")
    .action(async (fieldPath, flags) => {
      if (fieldPath === undefined)
        throw new UsageError("You must specify the type of resource to explain: such as pod or pod.spec");
      const [resourceType = "", ...path] = fieldPath.split(".").filter((part) => part !== "");
      const found = kindOf(cli.kinds, resourceType);
      const kind = flags.apiVersion === undefined ? found : cli.kinds.byKind(flags.apiVersion, found.kind);
      if (kind === undefined)
        throw new Error(
          `couldn't find resource for "${flags.apiVersion}, Kind=${found.kind}": it is served in ${found.apiVersion}`,
        );
      const { api } = await cli.session();
      const groupVersionPath = kind.group === "" ? `api/${kind.version}` : `apis/${kind.apiVersion}`;
      const schemas = new Schemas(await api.json({ method: "GET", path: `/openapi/v3/${groupVersionPath}` }));
      const group = kind.group === "" ? "" : `GROUP:      ${kind.group}\n`;
      await cli.print(`${group}KIND:       ${kind.kind}\nVERSION:    ${kind.version}\n`);
      let schema = schemas.ofKind(kind);
      if (schema === undefined) throw new Error(`the server publishes no OpenAPI schema for ${kind.kind}`);
      for (const name of path) {
        const { properties = {} }: Schema = schemas.elementSchema(schema);
        schema = Object.hasOwn(properties, name) ? properties[name] : undefined;
        if (schema === undefined) throw new Error(`field "${name}" does not exist`);
      }
      await cli.env.terminal.write(explainText(schemas, schema, path.at(-1), flags.recursive === true));
    });
}
