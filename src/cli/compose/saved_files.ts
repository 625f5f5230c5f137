/**
 * Reads a project from the files that its newest release has saved. Editors of the namespace can write those files, so
 * they see neither this host's disk nor its shell.
 */

import type { BuiltImages } from "../../apps/compose/service/context.ts";
import type { DeployRequest } from "../../apps/deploy/protocol/protocol.ts";
import { loadRequest, savedRequestOf, toDeployInput } from "../../apps/deploy/route/load_request.ts";
import { databaseImagesIn } from "../../apps/load/project/earlier_choices.ts";
import { appFilesOf } from "../../apps/load/read/compose.ts";
import { selectInput } from "../../apps/load/read/select.ts";
import { generateFor } from "../../apps/load/read/source_code.ts";
import { TreeFiles } from "../../apps/load/read/tree_files.ts";
import { readInThisProcess } from "../../apps/load/resolve_bundle.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { readReleases } from "../../apps/model/releases/ledger.ts";
import { appliedReleases } from "../../apps/model/releases/release.ts";
import { type ProjectRef, readSettings } from "../../apps/model/settings/saved.ts";
import { readDefinition as readSavedDefinition } from "../../apps/model/settings/stored_definition.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { UsageError } from "../errors.ts";
import { noFileError, type ProjectDefinition, readDefinition } from "./definition.ts";
import type { ProjectFlags } from "./project_flags.ts";

export async function readSavedProject(
  cli: Cli,
  { name, namespace }: ProjectRef,
  flags: ProjectFlags,
): Promise<ProjectDefinition> {
  const { api } = await cli.session();
  const id = { type: "compose", name, namespace } as const;
  const [record, stored] = await Promise.all([readRecord(api, id), readSavedDefinition(api, id)]);
  if (record === undefined) throw noFileError(`There is no app ${name} in the namespace ${namespace}`);
  if (stored === undefined) throw noFileError(`${name} has no saved files, or you may not read Secrets`);
  if (flags.envFile !== undefined)
    throw new UsageError(
      `--env-file needs a local Compose file. To change the variables of ${name}, use wherry env ${name} --env-file`,
    );
  const [newest] = appliedReleases(await readReleases(api, id));
  if (newest?.outcome === "failed")
    await cli.warn(`note: the saved files of ${name} are those of release ${newest.number}, which has failed`);
  const request = savedRequestOf(id, stored);
  const input = toDeployInput(stored, request);
  const routes = record.routePorts ?? [];
  const saved = {
    stored,
    owner: record.owner,
    settings: await readSettings(api, id),
    files: new TreeFiles(input.files, input.origin),
    images: stored.keptImages ?? (await imagesOfUpload(cli, request)),
    earlier: { routes, dataSources: [], copiedMounts: [], databaseImages: databaseImagesIn(record) },
  };
  const { paths, isDockerfileApp, code } = selectInput(input);
  const generated = code && generateFor({ ...input, detected: saved.settings?.detected }, code).dockerfile;
  const texts = new Map(
    paths.map((path) => [path, generated ?? new TextDecoder().decode(input.files.get(path)?.bytes)]),
  );
  const { sources, ...options } = appFilesOf(input, texts, saved.files, isDockerfileApp);
  const settings = { ...stored.settings, variables: input.variables ?? {}, directories: [] };
  const profiles = [...(input.profiles ?? []), ...(flags.profile ?? [])];
  return readDefinition(cli, sources, { ...options, settings, profiles, saved }, name);
}

/** An upload has its build contexts instead of its images, which are found by their inputs. */
async function imagesOfUpload(cli: Cli, request: DeployRequest): Promise<BuiltImages> {
  const options = { read: readInThisProcess, seed: cli.env.random.bytes(32).toHex() };
  const { buildPlan } = await loadRequest(await deployContext(cli), request, options);
  const images = Object.entries(buildPlan?.images ?? {});
  return Object.fromEntries(images.filter(([service]) => !buildPlan?.servicesToBuild.includes(service)));
}
