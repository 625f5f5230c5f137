import { Option } from "@commander-js/extra-typings";
import { projectToObjects } from "../../../apps/compose/objects.ts";
import { imageOf } from "../../../apps/compose/pods/container.ts";
import { withDependencies } from "../../../apps/compose/project/selection.ts";
import type { LocalDirectories } from "../../../apps/compose/service/context.ts";
import { withServiceSettings } from "../../../apps/load/read/convert.ts";
import type { Cli } from "../../cli.ts";
import { canonicalForm, serviceSpec } from "../../compose/canonical_form.ts";
import { profilesOf } from "../../compose/definition.ts";
import { projectFiles } from "../../compose/files.ts";
import { composeCommand } from "../../compose/project_flags.ts";
import { findLocalOrSavedDefinition } from "../../compose/target.ts";
import { absolutePath } from "../../path.ts";

const unresolvedOutputMessage = "Wherry prints only the resolved project";
const unsupportedFlags = {
  ...Object.fromEntries(
    ["no-interpolate", "no-normalize", "no-path-resolution", "no-env-resolution", "no-consistency", "variables"].map(
      (name) => [`--${name}`, unresolvedOutputMessage],
    ),
  ),
  "--hash <services>": "Wherry compares objects, not hashes. To see what would change, use up --dry-run",
  "--resolve-image-digests": "this command does not contact registries",
  "--lock-image-digests": "this command does not contact registries",
};

/**
 * A stub that reports every mounted file as existing, because `compose config` must work without those files and
 * without a cluster.
 */
const stubDirectories: LocalDirectories = {
  read: async () => ({ kind: "file", files: [{ path: "", mode: 0o644, bytes: new Uint8Array() }] }),
  nodeName: async () => "local",
};

export function define(cli: Cli) {
  return composeCommand(
    "Check the Compose files, and print them merged and with their variables resolved",
    unsupportedFlags,
  )
    .argument("[service...]", "Services to print, with their dependencies (default: all)")
    .addOption(new Option("--format <format>", "Output format").choices(["yaml", "json"]).default("yaml"))
    .option("-o, --output <file>", "Write to this file")
    .option("-q, --quiet", "Only check the files")
    .option("--services", "Print the names of the services")
    .option("--volumes", "Print the names of the volumes")
    .option("--networks", "Print the names of the networks")
    .option("--profiles", "Print the names of the profiles")
    .option("--images", "Print the names of the images")
    .option("--environment", "Print the variables that are used for interpolation")
    .addHelpText("after", "\nExample:\n  wherry compose --env-file prod.env config")
    .action(async (serviceArguments, flags) => {
      const definition = await findLocalOrSavedDefinition(cli, flags);
      const project = withServiceSettings(await definition.enabledProject(serviceArguments), definition.settings ?? {});
      const files = definition.saved?.files ?? projectFiles(cli);
      const names = withDependencies(
        project,
        serviceArguments.length > 0 ? serviceArguments : Object.keys(project.services),
      );
      // Convert the project only to validate it.
      if (names.length > 0)
        await projectToObjects(project, { files, directories: stubDirectories }, { isLenient: true });
      for (const { text } of project.notes) await cli.warn(`note: ${text}`);
      if (flags.quiet) return;
      const canonical = await canonicalForm(project, files, names);
      const { fullProject } = definition;
      const requestedLines = [
        flags.services && names,
        flags.volumes && Object.keys(canonical.volumes ?? {}),
        flags.networks && Object.keys(canonical.networks ?? {}),
        flags.profiles &&
          [...new Set(Object.keys(fullProject.services).flatMap((name) => profilesOf(fullProject, name)))].sort(),
        flags.images && names.map((name) => imageOf({ project }, name, serviceSpec(project, name))),
        flags.environment && Object.entries(project.environment).map(([name, value]) => `${name}=${value}`),
      ].find((lines) => lines !== undefined);
      const { stringify } = await import("yaml");
      const document =
        flags.format === "json"
          ? `${JSON.stringify(canonical, null, 2)}\n`
          : stringify(canonical, { version: "1.1", lineWidth: 0, aliasDuplicateObjects: false });
      // Escape "$" as "$$", because the output is itself a Compose file, where "$" starts a variable.
      const text = requestedLines?.map((line) => `${line}\n`).join("") ?? document.replaceAll("$", () => "$$");
      if (flags.output === undefined) return cli.env.terminal.write(text);
      const content = (async function* () {
        yield new TextEncoder().encode(text);
      })();
      await cli.env.files.write(absolutePath(cli.env.workingDirectory, flags.output), content, 0o600);
    });
}
