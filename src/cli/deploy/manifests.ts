/** Applies a named set of manifests for `wherry deploy`. Unlike `wherry apply`, this records a release. */

import { noPullForManifests } from "../../apps/deploy/protocol/protocol.ts";
import { loadApp } from "../../apps/load/load_app.ts";
import { readInThisProcess } from "../../apps/load/resolve_bundle.ts";
import { fieldManagerForUser } from "../../apps/model/objects/change_author.ts";
import { currentUser } from "../../apps/model/record/current_user.ts";
import { toStoredFiles } from "../../apps/model/settings/definition.ts";
import { isSet, settingNames } from "../../apps/model/settings/schema.ts";
import { settingTable } from "../../apps/model/settings/table.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { runDeploy } from "../compose/run_deploy.ts";
import { UsageError } from "../errors.ts";
import type { DetectedFiles } from "./detect.ts";
import { type DeployedApp, printDryRun } from "./report.ts";
import { readCheckedOutCommit } from "./repository.ts";
import type { DeployRequest } from "./settings.ts";

/** Returns undefined after a dry run. */
export async function deployManifests(
  cli: Cli,
  request: DeployRequest,
  { tree, paths, notes, alternative }: DetectedFiles,
): Promise<DeployedApp | undefined> {
  const { name, allow, prunes } = request;
  if (request.pull) throw new UsageError(noPullForManifests);
  const setting = settingNames.find((one) => isSet(request.change[one]));
  if (setting !== undefined)
    throw new UsageError(
      `${paths[0]} is a manifest, and ${settingTable[setting].flag} needs a Compose file or a Dockerfile. Put the setting in the manifests, or name another file with -f`,
    );
  if (request.relay !== undefined)
    throw new UsageError(
      `${paths[0]} is a manifest, and the relay publishes only apps from a Compose file, a Dockerfile, source code or an image. Name such a file with -f`,
    );
  if (name === undefined)
    throw new UsageError(
      `${paths[0]} is a manifest, and manifests need a name for their releases: add --name NAME${alternative ? `. To build the app instead, add -f ${alternative}` : ""}`,
    );
  if (!/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(name))
    throw new UsageError(`"${name}" is not a valid name: use at most 63 lower-case letters, digits and hyphens`);
  const { api, namespace } = await cli.session();
  const files = toStoredFiles(tree, (path) => paths.includes(path));
  const loaded = await loadApp(api, {
    read: () => readInThisProcess({ files: tree, paths, type: "manifests" }),
    stored: async () => ({ definition: { files, paths, settings: {} } }),
    variables: {},
    isNew: () => false,
    isRemoved: () => false,
    generated: { values: {} },
    namespace: cli.flags.namespace,
    manifests: { name, defaultNamespace: namespace },
  });
  const bundle = { ...(await loaded.bundleWith()).bundle, notes };
  cli.events?.setResult({ app: name, namespace: bundle.namespace });
  const context = { ...(await deployContext(cli)), manager: fieldManagerForUser(await currentUser(api), "deploy") };
  const options = { allow, prunes, howToPrune: "add --remove-orphans" };
  await cli.warn(`Deploying ${name} from ${paths.length === 1 ? paths[0] : `${paths.length} manifest files`}`);
  if (request.isDryRun) return printDryRun(cli, context, bundle, options);
  const origin = { commit: await readCheckedOutCommit(cli, request.directory) };
  return { name, result: await runDeploy(cli, context, { bundle, options, origin, flags: request }) };
}
