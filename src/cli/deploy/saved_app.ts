/** Deploys an app's saved files with changed settings, for a `wherry deploy` outside the app's directory. */

import { normalisedProjectName } from "../../apps/compose/project/namespace.ts";
import { composeFileNames } from "../../apps/compose/syntax/file_names.ts";
import { changePolicy } from "../../apps/deploy/policy/policy.ts";
import type { DeployRequest as FilesRequest } from "../../apps/deploy/protocol/protocol.ts";
import { loadRequest, savedRequestOf } from "../../apps/deploy/route/load_request.ts";
import { languageByMarker } from "../../apps/dockerfiles/recipe/source_tree.ts";
import { buildServices } from "../../apps/load/builds/build_services.ts";
import { readInThisProcess } from "../../apps/load/resolve_bundle.ts";
import type { Bundle } from "../../apps/model/bundle.ts";
import { findFork } from "../../apps/model/record/find_fork.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { readReleases } from "../../apps/model/releases/ledger.ts";
import { appliedReleases, type Release } from "../../apps/model/releases/release.ts";
import { appsDeployedFrom, readSettings } from "../../apps/model/settings/saved.ts";
import { appKindOf, mergeSettings } from "../../apps/model/settings/schema.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { findOwningSource } from "../../apps/sources/owning_source.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import { imageOfApp } from "../../wherry_api/deploy/image_app.ts";
import { isCiJob } from "../access/own_role.ts";
import { toNamespaceText } from "../apps/find_app.ts";
import { showBuilds } from "../builds/show_build.ts";
import type { Cli } from "../cli.ts";
import { composeContext } from "../compose/progress.ts";
import { runDeploy } from "../compose/run_deploy.ts";
import { findTarget, type TargetProject } from "../compose/target.ts";
import { UsageError, withFailure } from "../errors.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { baseName } from "../path.ts";
import {
  changeRelayOfRunningApp,
  printRelayDryRun,
  publishesRemovedApp,
  relayChangeOf,
} from "../relay/deploy_relay.ts";
import { acceptsHazards, canAskAboutHazards } from "../settings/hazard_prompt.ts";
import { hasPolicyFlags } from "../settings/setting_flags.ts";
import { callSourceApi, waitAndReportSync } from "../sources/source_api.ts";
import { reviewDomainChange, withNamedHost } from "./domain_change.ts";
import { type DeployedApp, printDryRun } from "./report.ts";
import { changeNotes, type DeployRequest } from "./settings.ts";

/**
 * Decides what `wherry deploy --name APP` without a directory refers to. Returns the app if its
 * saved files are meant, and undefined if the current directory is. If it could be either, a person is asked. A script
 * means its directory, which may have a new name at each run.
 */
export async function findAppToReconfigure(
  cli: Cli,
  { name, directory, change, policy, pull, relay }: DeployRequest,
  isForced: boolean,
): Promise<TargetProject | undefined> {
  if (isForced && name === undefined) throw new UsageError("--saved-files needs the app's name: add --name APP");
  if (!isForced && name !== normalisedProjectName(name ?? "")) return undefined;
  const { api } = await cli.session();
  const app = await findTarget(cli, { projectName: name });
  const id = { type: "compose", name: app.name, namespace: app.namespace } as const;
  if (isForced) return app;
  if ((await readRecord(api, id)) === undefined) return undefined;
  const settings = await readSettings(api, app);
  const definition = await readDefinition(api, id);
  const known = [...(settings?.directories ?? []), definition?.origin?.directory ?? []].flat();
  // An app whose first build has failed has neither files nor a language yet.
  const markers = [...languageByMarker].flatMap(([file, language]) =>
    definition === undefined || language === settings?.detected?.language ? file : [],
  );
  const candidates = [
    ...composeFileNames,
    "Dockerfile",
    "dockerfile",
    ...markers,
    ...(settings?.files ?? []),
    ...(definition?.paths ?? []),
  ];
  const found = await Promise.all(candidates.map((file) => cli.env.files.kindOf(`${directory}/${file}`)));
  const file = candidates.find((_, at) => found[at] === "file");
  const hasFlags = Object.values({ ...change, ...policy, pull, relay }).some((one) => one !== undefined);
  // A job has not typed the name, and means its checkout.
  const meansImage = file === undefined || (hasFlags && (await cli.session()).onlyApp === undefined);
  if (imageOfApp(definition?.files) !== undefined) return meansImage ? app : undefined;
  if (!hasFlags) {
    // The search would go on in the subdirectories, which may be other apps.
    const wasAtTop = definition?.origin === undefined || settings?.directories.includes(definition.origin.directory);
    const below = await Promise.all(known.map((one) => cli.env.files.kindOf(`${directory}/${baseName(one)}`)));
    const mayBeHere = file !== undefined || known.includes(directory) || below.includes("directory");
    if (mayBeHere || definition === undefined || !wasAtTop) return undefined;
    throw new Error(
      `nothing was changed, because this directory does not have the files of ${app.name}. To deploy its newest release again, add --saved-files. To deploy other files, name their directory`,
    );
  }
  const changesSettings = Object.values(change).some((one) => one !== undefined);
  if (known.includes(directory) && (file !== undefined || changesSettings)) return undefined;
  if (file === undefined) return app;
  // Another checkout has the same directory name, or files that name the app.
  const text = decodeFile(await cli.env.disk.readFile(`${directory}/${file}`));
  const ownName = /^name:\s*["']?([\w.-]+)/m.exec(text)?.[1] ?? baseName(directory);
  const isCheckout =
    normalisedProjectName(ownName) === name || known.some((other) => baseName(other) === baseName(directory));
  const others = await appsDeployedFrom(api, directory, cli.flags.namespace);
  if (isCheckout && others.every((other) => other.name === app.name)) return undefined;
  const warning = `${app.name} was not deployed from this directory, whose ${file} replaces the app's files`;
  const hint = `To change only the settings of ${app.name}, add --saved-files`;
  if (cli.events && !isCiJob(cli)) {
    const refusal = new Error(`nothing was changed, because ${warning}. If you mean that, name the directory. ${hint}`);
    throw withFailure(refusal, { code: "ConfirmationNeeded", flags: ["."] });
  }
  if (!canAskAboutHazards(cli)) {
    await showNotices(cli, warningOf`OtherDirectory: ${warning}. ${hint}`);
    return undefined;
  }
  if (await acceptsHazards(cli, [{ id: "directory", text: warning }])) return undefined;
  throw new Error(`nothing was changed. ${hint}`);
}

/** Returns undefined if there is no deploy to report. A Git app needs `forSource`, which must get the change too. */
export async function deploySavedApp(
  cli: Cli,
  { name, namespace }: TargetProject,
  flags: DeployRequest,
  forSource?: string,
): Promise<DeployedApp | undefined> {
  const { change, policy = {}, pull } = flags;
  const context = await composeContext(cli);
  const id = { type: "compose", name, namespace } as const;
  const record = await readRecord(context.api, id);
  if (record === undefined)
    throw withFailure(new Error(`there is no app ${name} in the namespace ${namespace}`), { code: "NotFound" });
  cli.events?.setResult({ app: name, namespace });
  const { owner } = record;
  const changesNothing = !flags.prunes && Object.values(change).every((one) => one === undefined);
  const keepsSettings = changesNothing && !flags.isDryRun;
  const source = keepsSettings && pull ? await findOwningSource(context.api, record) : undefined;
  // A removed app has nothing to publish until it is deployed again.
  const isRemoved = flags.relay !== undefined && (await publishesRemovedApp(cli, id, flags.relay));
  if (
    flags.relay !== undefined &&
    (source !== undefined || (changesNothing && !pull && !flags.noCache && !isRemoved))
  ) {
    const { settings } = (await readDefinition(context.api, id)) ?? {};
    await changeRelayOfRunningApp(cli, { name, namespace, settings }, flags, flags.relay);
    if (flags.isDryRun || (source === undefined && !hasPolicyFlags(policy))) return undefined;
  }
  // A schedule needs no deploy, so it can also be changed while the app is stopped or broken.
  if (source !== undefined || (keepsSettings && hasPolicyFlags(policy) && !pull && !flags.noCache && !isRemoved)) {
    await changePolicy(context, record.id, policy);
    if (source === undefined) return void cli.events?.setResult({ outcome: "configured" });
    const request = { pull, rebuild: flags.noCache, skipRehearsal: policy.skipRehearsal };
    const syncing = await callSourceApi(cli, "POST", [source.name, "deploy"], request);
    const { timeoutMs: timeout = 600_000, waitsForVerdict } = flags;
    return void (await waitAndReportSync(cli, syncing, { timeout, waitsForVerdict }));
  }
  if (owner.type === "source" && owner.name !== forSource)
    throw new Error(
      printableLines(
        `nothing was changed, because the source ${owner.name} deploys ${name}. To change its settings, run: wherry source set ${owner.name}`,
      ),
    );
  const definition = await readDefinition(context.api, id);
  if (definition === undefined)
    throw new Error(
      `nothing was changed, because the newest release of ${name} has no saved files, or you may not read Secrets. Run wherry deploy in its directory once`,
    );
  const isDockerfileApp = (await readSettings(context.api, id))?.isDockerfileApp;
  const named = await withNamedHost(cli, id, definition.settings, change, flags.relay?.flags);
  const settings = mergeSettings(definition.settings, named, appKindOf({ isDockerfileApp }));
  const fork = await findFork(context.api, namespace);
  const domainNotes = reviewDomainChange(namespace, fork, definition.settings, settings, named);
  await cli.warn(`Deploying the saved files of ${name}${toNamespaceText(id)}`);
  await showNotices(cli, ...domainNotes, ...(forSource ? [] : changeNotes(definition.settings, { ...flags, change })));
  const [running] = appliedReleases(await readReleases(context.api, id));
  const origin = { owner: forSource === undefined ? undefined : owner, commit: running?.commit };
  return deployFiles(cli, savedRequestOf(id, { ...definition, settings }), flags, origin);
}

/** The Git source and commit that the files are from, or the image that they were made for. */
type Origin = Pick<Bundle, "owner"> & Pick<Release, "commit"> & { readonly image?: string };

/** Deploys files from memory, so that they can read nothing of this host. Returns undefined after a dry run. */
export async function deployFiles(
  cli: Cli,
  files: FilesRequest,
  { hasEnvFile, allow, prunes, noCache, ...flags }: DeployRequest,
  origin?: Origin,
): Promise<DeployedApp | undefined> {
  const context = await composeContext(cli);
  const request = { ...files, allow, prune: prunes, noCache, pull: flags.pull };
  const seed = cli.env.random.bytes(32).toHex();
  const loaded = await loadRequest(context, request, {
    read: readInThisProcess,
    seed,
    isCommand: true,
    hasEnvFile,
    isPublic: flags.change.passwords === null,
    owner: origin?.owner,
  });
  const { bundle, buildPlan } = loaded;
  cli.events?.setResult({ app: files.name, namespace: bundle.namespace });
  const relay = await relayChangeOf(cli, bundle, flags);
  const options = { ...loaded.options, howToPrune: "add --remove-orphans", settingsChange: flags.change, relay };
  if (flags.isDryRun) {
    await printDryRun(cli, context, bundle, options);
    return void (await printRelayDryRun(cli, relay));
  }
  const build =
    buildPlan &&
    (async () => {
      const { images, log } = await showBuilds(cli, flags.isVerbose, (onEvent) =>
        buildServices(context, { ...buildPlan.project, onEvent }),
      );
      return { bundle: await loaded.bundleWith(images), buildLog: log };
    });
  const result = await runDeploy(cli, context, {
    bundle,
    options,
    build: buildPlan?.servicesToBuild.length || loaded.hasAnswers ? build : undefined,
    flags,
    origin: { commit: origin?.commit },
    namedImage: origin?.image,
  });
  return { name: files.name ?? "", result, variables: files.variables };
}
