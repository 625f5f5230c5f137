import { Command } from "@commander-js/extra-typings";
import { readStoredValues } from "../../../apps/load/generated_values.ts";
import { readDefinition } from "../../../apps/model/settings/stored_definition.ts";
import type { Cli } from "../../cli.ts";
import { findTarget } from "../../compose/target.ts";
import { showLogin } from "../../templates/login.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the login that was generated for an app. A password that was changed in the app is not known")
    .argument("<app>", "Name of the app")
    .addHelpText("after", "\nExamples:\n  wherry template login wordpress")
    .action(async (projectName) => {
      const { api } = await cli.session();
      const { name, namespace } = await findTarget(cli, { projectName });
      const definition = await readDefinition(api, { type: "compose", name, namespace });
      if (definition === undefined)
        throw new Error(`there is no app ${name} in the namespace ${namespace}, or you may not read its Secrets`);
      if (!(await showLogin(cli, definition, await readStoredValues(api, { name, namespace }))))
        throw new Error(`${name} has no generated login`);
    });
}
