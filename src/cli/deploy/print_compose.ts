/** Prints the Compose file that a deployed Dockerfile app stands for. */

import { posix } from "node:path";
import { dockerfileComposeFile } from "../../apps/compose/dockerfile_app.ts";
import { normalisedProjectName } from "../../apps/compose/project/namespace.ts";
import { djangoKey } from "../../apps/compose/source_code/frameworks.ts";
import { databaseImagesIn } from "../../apps/load/project/earlier_choices.ts";
import { selectInput } from "../../apps/load/read/select.ts";
import { generateFor } from "../../apps/load/read/source_code.ts";
import { decodeText } from "../../apps/model/api/text.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { toFileTree } from "../../apps/model/settings/definition.ts";
import { appsDeployedFrom, readSettings } from "../../apps/model/settings/saved.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { usesRollingUpdate } from "../../apps/plan/rolling_updates.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import type { Cli } from "../cli.ts";
import { findTarget } from "../compose/target.ts";
import { UsageError } from "../errors.ts";
import { printableLines } from "../output/printable_lines.ts";
import { baseName } from "../path.ts";
import type { DeployRequest } from "./settings.ts";

export async function printComposeFile(cli: Cli, request: DeployRequest): Promise<void> {
  if (request.files !== undefined || Object.values(request.change).some((one) => one !== undefined))
    throw new UsageError("--print-compose describes the app as it is deployed. Deploy other files or settings first");
  const { api } = await cli.session();
  const known = request.name === undefined ? await appsDeployedFrom(api, request.directory, cli.flags.namespace) : [];
  if (known.length > 1) throw new UsageError("this directory was deployed as several apps: choose one with --name");
  const projectName = request.name ?? known[0]?.name ?? normalisedProjectName(baseName(request.directory));
  const { name, namespace } = await findTarget(cli, { projectName });
  const id = { type: "compose", name, namespace } as const;
  const [record, definition] = await Promise.all([readRecord(api, id), readDefinition(api, id)]);
  if (record === undefined || definition === undefined)
    throw new Error(
      `there is no app ${name} with saved files in the namespace ${namespace}, or you may not read Secrets. Deploy it first, or name another with --name`,
    );
  const { settings, origin, keptImages } = definition;
  const files = toFileTree(definition.files);
  const { isDockerfileApp, paths, code } = selectInput({ ...settings, files, paths: definition.paths });
  const [path = ""] = paths;
  if (!isDockerfileApp) throw new Error(printableLines(`${name} is already deployed from a Compose file: ${path}`));
  const root = origin?.root ?? "/app";
  const routes = record.routePorts ?? [];
  // The definition of an upload has no images, so only the domain shows a port that the base image exposes.
  const ports = routes.flatMap(({ port }) => (port === undefined ? [] : { port, protocol: "TCP" }));
  const generated =
    code && generateFor({ ...settings, files, detected: (await readSettings(api, id))?.detected }, code);
  const procfile = files.get(posix.join(path, "../Procfile"));
  // The file refers to Django's generated key only if the app has one, and never shows a value.
  const hasDjangoKey = record.services.some(({ interpolated }) => interpolated?.includes(djangoKey.generated));
  const file = dockerfileComposeFile({
    ...settings,
    name,
    root,
    procfileText: procfile && decodeText(procfile.bytes),
    variables: { ...settings.variables, ...(hasDjangoKey && { [djangoKey.generated]: "stored" }) },
    // The limits remain settings, so the file must not fix a heap size that follows from them.
    memory: undefined,
    cpus: undefined,
    dockerfile: {
      path: posix.join(root, path),
      text: generated?.dockerfile ?? new TextDecoder().decode(files.get(path)?.bytes),
    },
    images: keptImages ?? { web: { image: "", ports: ports.length > 0 ? ports : undefined } },
    earlier: { routes, dataSources: [], copiedMounts: [], databaseImages: databaseImagesIn(record) },
  });
  const target = posix.join(posix.dirname(path), "compose.yaml");
  // A Compose file cannot let two versions share a volume, so the command keeps that order.
  const web = await findObject(api, resourcePath(deploymentKind, namespace, "web"));
  const hasVolume = record.services.some(({ name, mounts }) => name === "web" && mounts.length > 0);
  const order = hasVolume && web && usesRollingUpdate({ object: web }) ? " --update-order web=start-first" : "";
  const command =
    record.owner.type === "source"
      ? `commit it, and run: wherry source set ${record.owner.name} --path ${target}${order}`
      : `run: wherry deploy --name ${name} -n ${namespace} -f ${target}${order}`;
  const { stringify } = await import("yaml");
  await cli.env.terminal.write(stringify(file, { version: "1.1", lineWidth: 0, aliasDuplicateObjects: false }));
  await cli.warn(
    printableLines(`Save this as ${target}, and ${command}\nThe app keeps its data, variables and domains`),
  );
}
