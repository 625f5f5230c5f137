/** Deploys an image for `wherry deploy --image`. It reads nothing from the current directory. */

import { savedRequestOf } from "../../apps/deploy/route/load_request.ts";
import { findFork } from "../../apps/model/record/find_fork.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { readSettings } from "../../apps/model/settings/saved.ts";
import { mergeSettings, type Settings } from "../../apps/model/settings/schema.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { imageAppFiles, imageOfApp, isImageReference } from "../../wherry_api/deploy/image_app.ts";
import type { Cli } from "../cli.ts";
import { findTarget, type TargetProject } from "../compose/target.ts";
import { UsageError } from "../errors.ts";
import { showNotices } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { reviewDomainChange, withNamedHost } from "./domain_change.ts";
import type { DeployedApp } from "./report.ts";
import { deployFiles } from "./saved_app.ts";
import { changeNotes, type DeployRequest } from "./settings.ts";

/** Returns undefined after a dry run. */
export async function deployImage(cli: Cli, image: string, request: DeployRequest): Promise<DeployedApp | undefined> {
  if (!isImageReference(image))
    throw new UsageError(`--image ${JSON.stringify(image)} is not an image's name: use one such as nginx:1.27`);
  if (request.name === undefined) throw new UsageError("--image needs the app's name: add --name APP");
  const { api } = await cli.session();
  const app = await findTarget(cli, { projectName: request.name });
  const before = await findEarlierSettings(cli, app);
  const change = await withNamedHost(cli, app, before, request.change, request.relay?.flags);
  const settings = mergeSettings(before, change, "dockerfile");
  const fork = await findFork(api, app.namespace);
  const domainNotes = reviewDomainChange(app.namespace, fork, before ?? {}, settings, change);
  await cli.warn(`Deploying ${app.name} from the image ${image}`);
  await showNotices(cli, ...domainNotes, ...changeNotes(before, request));
  // These are new files: as saved ones, they would keep the image that the app's Dockerfile has built.
  const { saved, ...files } = savedRequestOf(app, { ...imageAppFiles(image), settings });
  return deployFiles(cli, files, request, { image });
}

/** Returns undefined for a new app. Throws if one image cannot take the place of the app's files. */
async function findEarlierSettings(cli: Cli, { name, namespace }: TargetProject): Promise<Settings | undefined> {
  const { api } = await cli.session();
  const id = { type: "compose", name, namespace } as const;
  const [record, saved, definition] = await Promise.all([
    readRecord(api, id),
    readSettings(api, id),
    readDefinition(api, id),
  ]);
  const refuse = (cause: string) => new Error(printableLines(`nothing was changed, because ${cause}`));
  if (record?.owner.type === "source")
    throw refuse(`the Git source ${record.owner.name} deploys ${name}. Choose another name with --name`);
  if (saved?.isDockerfileApp || imageOfApp(definition?.files) !== undefined) {
    const { buildArgs, buildContext, target, ...settings } = definition?.settings ?? saved ?? {};
    return settings;
  }
  if (record?.services.some(({ isRemoved }) => !isRemoved))
    throw refuse(`${name} is deployed from a Compose file. Change the image there, or choose another name with --name`);
  return saved && { variables: saved.variables };
}
