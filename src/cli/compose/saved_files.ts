/**
 * Reads a project from the files that its newest release has saved. Editors of the namespace can write those files, so
 * they see neither this host's disk nor its shell.
 */

import type { BuiltImages } from "../../apps/compose/context.ts";
import { readInThisProcess } from "../../apps/deploy/bundle.ts";
import { databaseImagesIn } from "../../apps/deploy/compose/earlier_choices.ts";
import type { ProjectRef } from "../../apps/deploy/generated_values.ts";
import { readDockerfileProject, readNamedProject } from "../../apps/deploy/read/compose.ts";
import type { DeployInput } from "../../apps/deploy/read/input.ts";
import { selectInput } from "../../apps/deploy/read/select.ts";
import { TreeFiles } from "../../apps/deploy/read/tree_files.ts";
import { readRecord } from "../../apps/deploy/record/store.ts";
import { readReleases } from "../../apps/deploy/releases/ledger.ts";
import { appliedReleases } from "../../apps/deploy/releases/release.ts";
import { loadRequest, savedRequestOf, toDeployInput } from "../../apps/deploy/route/load_request.ts";
import type { DeployRequest } from "../../apps/deploy/route/protocol.ts";
import { readSettings } from "../../apps/deploy/settings/saved.ts";
import { readDefinition } from "../../apps/deploy/settings/stored_definition.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../deploy_context.ts";
import { UsageError } from "../errors.ts";
import { checkServicesExist, noFileError, type ProjectDefinition, profilesOf, type SavedFiles } from "./definition.ts";
import type { ProjectFlags } from "./project_flags.ts";

export async function readSavedProject(
  cli: Cli,
  { name, namespace }: ProjectRef,
  flags: ProjectFlags,
): Promise<ProjectDefinition> {
  const { api } = await cli.session();
  const id = { type: "compose", name, namespace } as const;
  const [record, stored] = await Promise.all([readRecord(api, id), readDefinition(api, id)]);
  if (record === undefined) throw noFileError(`There is no app ${name} in the namespace ${namespace}`);
  if (stored === undefined) throw noFileError(`${name} has no saved files, or you may not read Secrets`);
  if (flags.envFile !== undefined)
    throw new UsageError(
      `--env-file needs a local Compose file. To change the variables of ${name}, use wherry deploy --name ${name} --env-file`,
    );
  const [newest] = appliedReleases(await readReleases(api, id));
  if (newest?.outcome === "failed")
    await cli.warn(`note: the saved files of ${name} are those of release ${newest.number}, which has failed`);
  const request = savedRequestOf(id, stored);
  const input = toDeployInput(stored, request);
  const saved = {
    ...{ stored, owner: record.owner, settings: await readSettings(api, id) },
    files: new TreeFiles(input.files, input.origin),
    images: stored.keptImages ?? (await imagesOfUpload(cli, request)),
  };
  const profiles = [...(input.profiles ?? []), ...(flags.profile ?? [])];
  const routes = record.routePorts ?? [];
  const earlier = { routes, dataSources: [], copiedMounts: [], databaseImages: databaseImagesIn(record) };
  return definitionOf(name, { ...input, profiles, earlier }, saved, {});
}

/** An upload has its build contexts instead of its images, which are found by their inputs. */
async function imagesOfUpload(cli: Cli, request: DeployRequest): Promise<BuiltImages> {
  const options = { read: readInThisProcess, seed: cli.env.random.bytes(32).toHex() };
  const { buildPlan } = await loadRequest(await deployContext(cli), request, options);
  const images = Object.entries(buildPlan?.images ?? {});
  return Object.fromEntries(images.filter(([service]) => !buildPlan?.servicesToBuild.includes(service)));
}

async function definitionOf(
  name: string,
  input: DeployInput,
  saved: SavedFiles,
  generated: ProjectDefinition["generated"],
): Promise<ProjectDefinition> {
  const { paths, isDockerfileApp } = selectInput(input);
  const texts = new Map(paths.map((path) => [path, new TextDecoder().decode(input.files.get(path)?.bytes)]));
  const read = (change: Partial<DeployInput>) => {
    const complete = { ...input, variables: { ...input.variables, ...generated }, images: saved.images, ...change };
    return isDockerfileApp
      ? readDockerfileProject(complete, paths[0] ?? "", saved.files)
      : readNamedProject(complete, texts, saved.files);
  };
  const fullProject = await read({ profiles: ["*"] });
  return {
    ...{ name, givenName: name, overriddenName: undefined, paths, fullProject, generated, saved, readTexts: new Map() },
    texts: isDockerfileApp ? [] : [...texts.values()],
    settings: { ...saved.stored.settings, variables: input.variables ?? {}, directories: [] },
    enabledProject(services = []) {
      checkServicesExist(services, Object.keys(fullProject.services));
      return read({
        profiles: [...(input.profiles ?? []), ...services.flatMap((one) => profilesOf(fullProject, one))],
      });
    },
    ...(isDockerfileApp && { projectForImages: (images, earlier) => read({ images, earlier }) }),
    withName: (other) => definitionOf(other, { ...input, project: other }, saved, generated),
    withGenerated: (values) => definitionOf(name, input, saved, values),
  };
}
