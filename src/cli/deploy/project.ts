/** Checks, builds and applies a Compose project or a Dockerfile app for `wherry deploy`. */

import { type Preview, withEdits } from "../../apps/check/preview.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import type { BuiltImages } from "../../apps/compose/service/context.ts";
import { resolvePolicy } from "../../apps/deploy/policy/policy.ts";
import { RehearsalError } from "../../apps/deploy/rehearsal/rehearse.ts";
import type { BuiltServices } from "../../apps/load/builds/build_services.ts";
import { isClosedByLabels } from "../../apps/model/objects/exposure.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { keepRehearsedSettings } from "../../apps/model/settings/pending.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { describeError } from "../../env/log.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { noteOf, textsOf } from "../../wherry_api/deploy/note.ts";
import { showBuilds } from "../builds/show_build.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { buildInCluster } from "../compose/builds/cluster.ts";
import { recordBuilds } from "../compose/builds/history.ts";
import { selectProjectFiles } from "../compose/builds/untracked_files.ts";
import { serviceSpec } from "../compose/canonical_form.ts";
import {
  type ComposeDeployment,
  checkDataNotInUseOnHost,
  checkDeployment,
  deployServices,
  loadServices,
} from "../compose/deployment.ts";
import { warnOfDockerProject } from "../compose/docker_project.ts";
import { withPlanHazards } from "../compose/hazards.ts";
import { dockerHostsIfAllReachable } from "../compose/node_images.ts";
import { projectExists, type TargetWithFiles } from "../compose/target.ts";
import { planImages, prepareImages } from "../compose/up_images.ts";
import { withFailure } from "../errors.ts";
import { showNotices } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { printable } from "../output/table.ts";
import { printRelayDryRun, relayChangeOf } from "../relay/deploy_relay.ts";
import type { KeptMounts } from "./kept_mounts.ts";
import { isAboutMounts } from "./mounts/allow_flags.ts";
import { type DeployedApp, printChanges } from "./report.ts";
import type { DeployRequest } from "./settings.ts";

/** Returns undefined after a dry run. */
export async function deployProject(
  cli: Cli,
  target: TargetWithFiles,
  request: DeployRequest,
  keptMounts?: KeptMounts,
): Promise<DeployedApp | undefined> {
  cli.events?.setResult({ app: target.name, namespace: target.namespace });
  // Plan once before building. The last argument gives the images of the services that must be built. A dry run passes
  // `undefined`, which means "use the images that are deployed now". A real deploy passes `{}` (no images), because the
  // new builds may expose different ports than the deployed images.
  const preBuildPlan = await planWithImages(cli, target, request.isDryRun ? undefined : {});
  await checkDataNotInUseOnHost(cli, preBuildPlan);
  const options = {
    allow: keptMounts ? request.allow?.filter((one) => !isAboutMounts(one)) : request.allow,
    prunes: request.prunes,
    refreshesServices: true,
    settingsChange: request.change,
    relay: await relayChangeOf(cli, preBuildPlan.bundle, request),
  };
  const review = (preview: Preview) => checkDomainIsKept(cli, target, request, preview);
  const { builds } = preBuildPlan.converted;
  const selection = await selectProjectFiles(cli, preBuildPlan, builds, request.allow, request.envFiles ?? []).catch(
    async (error: unknown) => {
      throw await withPlanHazards(error, () => checkDeployment(cli, preBuildPlan, options));
    },
  );
  for (const note of keptMounts?.notes() ?? []) await showNotices(cli, noteOf`IgnoredFiles: ${printable(note)}`);
  const { api } = await cli.session();
  if (request.isDryRun) {
    const preview = await withEdits(api, preBuildPlan.bundle, await checkDeployment(cli, preBuildPlan, options));
    await review(preview);
    // This plan has the current images.
    const isBuilt = (name: string) => builds.some(({ service }) => objectName(service) === name);
    const services = preview.services?.map((one) =>
      isBuilt(one.name) && one.keepsRunning ? { ...one, text: `${one.text}, unless the build changes its image` } : one,
    );
    const { notes } = await resolvePolicy(await deployContext(cli), preBuildPlan.bundle, request.policy);
    const codedNotes = [...(preview.codedNotes ?? []), ...notes];
    await printChanges(cli, { ...preview, services, codedNotes, notes: [...preview.notes, ...textsOf(notes)] });
    await printRelayDryRun(cli, options.relay);
    // These come last, because they correct the list.
    for (const { service } of builds)
      await showNotices(
        cli,
        noteOf`WouldBuild: ${service} would be built, and replaced if its image changes. A dry run builds nothing, so "unchanged" above ignores changes of its code`,
      );
    return undefined;
  }
  let images: BuiltServices["images"] = {};
  const build = async () => {
    if (!(await projectExists(cli, target))) await warnOfDockerProject(cli, target.name);
    const built = await showBuilds(cli, request.isVerbose, (onEvent) =>
      buildInCluster(cli, preBuildPlan, builds, selection, { noCache: request.noCache, pull: request.pull, onEvent }),
    );
    images = built.images;
    const converted = builds.length === 0 ? preBuildPlan : await planWithImages(cli, target, images);
    const deployment = { ...converted, buildLog: built.log || undefined };
    await pullWithDocker(cli, deployment);
    return deployment;
  };
  const result = await deployServices(cli, preBuildPlan, {
    ...options,
    review,
    build,
    flags: request,
    onPreviewed: () => recordBuilds(api, target, builds, images),
  }).catch(async (error: unknown) => {
    const { settings } = target.definition;
    if (error instanceof RehearsalError && error.failure !== undefined && settings !== undefined)
      await keepRehearsedSettings(api, target, settings).catch((cause: unknown) =>
        showNotices(cli, noteOf`FlagsNotKept: the flags are not kept for the next deploy: ${describeError(cause)}`),
      );
    throw error;
  });
  return { name: target.name, result, variables: target.definition.settings?.variables };
}

/** Pulls the images with `pull_policy: always` as `compose up` does, so that the user's `docker login` applies. */
async function pullWithDocker(cli: Cli, deployment: ComposeDeployment): Promise<void> {
  const { project, services, images } = deployment;
  const isPulled = (service: string) =>
    images[service] === undefined && serviceSpec(project, service).pull_policy === "always";
  const hosts = services.some(isPulled) ? await dockerHostsIfAllReachable(cli) : [];
  if (hosts.length === 0) return;
  const { pulls } = await planImages(cli, hosts, deployment, { build: true });
  await prepareImages(cli, deployment, { pulls, builds: [] }, {});
}

async function planWithImages(
  cli: Cli,
  target: TargetWithFiles,
  images: BuiltImages | undefined,
): Promise<ComposeDeployment> {
  const project = await target.definition.enabledProject();
  return loadServices(cli, target, project, Object.keys(project.services), { images });
}

/**
 * Throws if the deploy would remove the app's domain although the user did not request that. This can happen if the
 * app's saved settings are incomplete, or if its labels are gone.
 */
async function checkDomainIsKept(cli: Cli, target: TargetWithFiles, { change }: DeployRequest, { changes }: Preview) {
  const { name, namespace, definition } = target;
  const ingressChanges = changes.filter(({ object }) => object.kind === "Ingress");
  const losesAllRoutes = ingressChanges.length > 0 && ingressChanges.every(({ action }) => action === "delete");
  if (!losesAllRoutes || definition.settings?.host !== undefined || change.host === null || change.domains) return;
  const { api } = await cli.session();
  const lostIngresses = await Promise.all(
    ingressChanges.map(({ object }) => findObject(api, resourcePath(ingressKind, namespace, object.name))),
  );
  if (lostIngresses.every((one) => one !== undefined && isClosedByLabels(one))) return;
  const { services = [] } = (await readRecord(api, { type: "compose", name, namespace })) ?? {};
  const domain = services.flatMap(({ routes }) => routes)[0]?.split("/")[0] ?? "DOMAIN";
  const message = `nothing was changed, because ${name} would lose its domain. Keep it with --host ${domain}, or remove it with --no-host`;
  throw withFailure(new Error(printableLines(message)), { code: "ConfirmationNeeded", flags: ["--no-host"] });
}
