/** `wherry remove`. See "Removal" in ../apps/DESIGN.md. */

import type { Preview } from "../../apps/check/preview.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import { HazardError } from "../../apps/model/api/context.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import type { RemovalRequest } from "../../apps/plan/facts/plan.ts";
import { skipsTrash } from "../../apps/plan/removal.ts";
import { appCommand, namespaceToName, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { projectOf, type Selection } from "../apps/selection.ts";
import type { Cli } from "../cli.ts";
import { rememberCurrentImages } from "../compose/builds/history.ts";
import { listOneOffContainers } from "../compose/containers.ts";
import { allowFlags } from "../compose/hazards.ts";
import { composeContext } from "../compose/progress.ts";
import {
  checkRemoval,
  deletedObjectsOf,
  isClaim,
  performRemoval,
  printKeptObjects,
  removeOneOffContainers,
} from "../compose/take_down.ts";
import { needsYes, UsageError, withFailure } from "../errors.ts";
import { showNotices } from "../output/events.ts";
import { printable } from "../output/table.ts";
import { describeEntries, isEmpty, without } from "../relay/relay_api.ts";
import { readRelayStanding, relayFlagsFor } from "../relay/standing.ts";
import { ask } from "../settings/hazard_prompt.ts";
import { callSourceApi } from "../sources/source_api.ts";
import { readSource } from "./variables.ts";

interface RemoveFlags {
  readonly volumes?: true | undefined;
  readonly yes?: true | undefined;
  readonly allow?: readonly string[] | undefined;
}

export async function removeApp(cli: Cli, selection: Selection, flags: RemoveFlags): Promise<void> {
  const { id, service } = selection;
  const subject = printable(service ? `${id.name}/${service.name}` : id.name);
  // A source goes on deploying the other services, so removing only one remains a hazard.
  const source = service ? undefined : await readSource(cli, selection);
  const allow = [...(flags.allow ?? []), ...(source ? [`owner:source:${source.name}`] : [])];
  const request = { ...requestOf(selection, flags.volumes === true), allow };
  const preview = await checkRemoval(cli, request).catch((error: unknown) => {
    throw withFailure(error, { flags: error instanceof HazardError ? allowFlags(error.hazards) : [] });
  });
  if (deletedObjectsOf(preview).length === 0 && !flags.volumes) {
    cli.events?.setResult({ outcome: "unchanged" });
    return cli.warn(`${subject} was removed before. To delete its volumes and variables, add --volumes`);
  }
  // The claims of manifests are found through the workloads that mount them.
  if (deletedObjectsOf(preview).length === 0 && id.type === "manifests")
    throw new Error(`nothing was removed, because ${subject} has no workloads any more. ${claimsHint(id)}`);
  if (!flags.yes) await confirm(cli, consequences(selection, request, preview, source?.name), subject);
  if (source !== undefined && source.pausedBy === undefined) await callSourceApi(cli, "POST", [source.name, "pause"]);
  if (id.type === "compose") await prepareProject(cli, selection);
  // The leader takes the app off the relay's list as soon as it is gone.
  const relay = service
    ? undefined
    : await readRelayStanding(cli, { namespace: id.namespace, app: objectName(id.name) });
  const published = relay?.listed ?? { domains: [], ports: [] };
  const held = relay === undefined ? published : without(published, relay.unheld);
  const result = await performRemoval(await composeContext(cli), request);
  if (source !== undefined && flags.volumes) await callSourceApi(cli, "DELETE", [source.name]);
  // The line below covers the saved variables.
  await printKeptObjects(cli, { ...result, kept: result.kept.filter(({ object }) => object.kind !== "Secret") });
  for (const { name } of deletedObjectsOf(result).filter(isClaim))
    if (!result.isInTrash && !skipsTrash(result, name))
      await showNotices(
        cli,
        noteOf`VolumeInTrash: to get the volume back, run: ${wherryCommand(["undelete", "pvc", name], id.namespace)}`,
      );
  await cli.print(`Removed ${subject}`);
  if (!isEmpty(published)) await cli.warn(`Withdrawn from the relay: ${describeEntries(published)}`);
  if (service !== undefined) await cli.warn("The next deploy creates it again, unless you remove it from the files.");
  else if (flags.volumes) return;
  else if (source === undefined && id.type === "manifests") await cli.warn(`Its volumes stay. ${claimsHint(id)}`);
  else if (source === undefined)
    await cli.warn(
      `Its volumes and variables stay. To deploy it again, run: ${wherryCommand(["deploy", "--name", id.name, "--saved-files", ...relayFlagsFor(held)], namespaceToName(id))}\nTo delete them, run: ${appCommand("remove", id, "--volumes")}`,
    );
  else
    await cli.warn(
      `Its volumes and variables stay, and its Git source is paused. To deploy it again, run: wherry source resume ${source.name}`,
    );
}

const claimsHint = ({ namespace }: Selection["id"]) =>
  `To delete a volume, run: ${wherryCommand(["delete", "pvc", "NAME"], namespace)}`;

function requestOf({ id, service, services }: Selection, volumes: boolean): RemovalRequest {
  const { namespace, name } = id;
  const guests = services.filter((one) => one !== service && one.workload.name === service?.workload.name);
  if (guests.length > 0)
    throw new Error(`nothing was removed, because ${service?.name} shares its network with ${guests[0]?.name}`);
  if (id.type === "compose" && service?.workload.kind === "CronJob")
    throw new Error(`${service.name} is a scheduled command. To remove it, deploy the app without its schedule`);
  const chosen = service ? [service] : services;
  if (chosen.some((one) => one.namespace !== namespace))
    throw new Error(printable(`${name} is in several namespaces. Remove it with: wherry delete -f MANIFESTS`));
  const forgets = volumes && service === undefined;
  const request = { namespace, volumes, forgets, keepsReleases: !forgets };
  const workloads = chosen.map(({ workload }) => workload);
  return id.type === "manifests"
    ? { ...request, workloads }
    : { ...request, project: name, workloads: service && workloads };
}

function consequences(
  selection: Selection,
  { volumes, forgets }: RemovalRequest,
  preview: Preview,
  source: string | undefined,
): string {
  const { service, services } = selection;
  const names = (service ? [service] : services).map(({ name }) => name);
  const claims = deletedObjectsOf(preview).flatMap((one) => (isClaim(one) ? one.name : []));
  return [
    ...(names.length > 0 ? [`Services to remove: ${names.join(", ")}`] : []),
    volumes ? `Volumes to delete: ${claims.join(", ") || "none"}` : "The volumes, variables and releases stay.",
    ...(forgets ? ["The variables and releases go to the trash too, unless it is turned off."] : []),
    ...(forgets && source ? [`The Git source ${source} goes with them.`] : []),
    ...preview.notes.map((note) => `warning: ${note}`),
  ].join("\n");
}

async function confirm({ env: { terminal } }: Cli, effects: string, subject: string): Promise<void> {
  if (!terminal.inputIsTerminal)
    throw withFailure(
      new UsageError("cannot ask for confirmation because standard input is not a terminal: use --yes"),
      { ...needsYes, cause: `nothing was removed, because the removal of ${subject} needs confirmation\n${effects}` },
    );
  if (!/^y(es)?$/i.test(await ask(terminal, `${effects}\nRemove ${subject}? [y/N] `)))
    throw new Error("nothing was removed");
}

async function prepareProject(cli: Cli, selection: Selection): Promise<void> {
  const { api } = await cli.session();
  const { service } = selection;
  const target = projectOf(selection);
  await rememberCurrentImages(api, target).catch(ignoreForbiddenOrNotFound);
  const oneOffs = await listOneOffContainers(cli, target);
  await removeOneOffContainers(
    cli,
    oneOffs.filter(({ name }) => name === (service?.name ?? name)),
  );
}
