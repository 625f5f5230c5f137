/** Reads the argument APP or APP/SERVICE. See "Names" in DESIGN.md. */

import { objectName } from "../../apps/compose/project/names.ts";
import { backendNames } from "../../apps/model/objects/usage.ts";
import { readSettings } from "../../apps/model/settings/saved.ts";
import { ConnectionFailed } from "../../client/rest/errors.ts";
import { readAnyList } from "../../client/rest/object.ts";
import { quoted, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isForbidden, isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import { requireRoleDeploy } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import { listObjects, type TargetProject, workloadKinds } from "../compose/target.ts";
import { serviceNamesIn } from "../compose/workload_fields.ts";
import { UsageError, withFailure } from "../errors.ts";
import { rejectEmptyNamespace } from "../global_flags.ts";
import { UnknownKindError } from "../objects/resource_args.ts";
import { printable } from "../output/table.ts";
import { type App, findApp, lookUpApp, nearestApps } from "./find_app.ts";

/** A Compose service or scheduled command, or a workload of manifests. */
export interface AppService {
  readonly name: string;
  /** Several services share a workload if they share a network. */
  readonly workload: { readonly apiVersion: string; readonly kind: string; readonly name: string };
  readonly namespace: string;
}

export interface Selection extends App {
  readonly services: readonly AppService[];
  /** Undefined if the whole app is meant. */
  readonly service: AppService | undefined;
}

export const selectionHelp = "Name of the app, or APP/SERVICE";

export async function listServices(cli: Cli, { id, record }: App): Promise<AppService[]> {
  if (id.type === "manifests")
    return (record?.objects ?? [])
      .filter(({ kind }) => /^(Deployment|StatefulSet|DaemonSet|Job|CronJob|Pod)$/.test(kind))
      .map(({ apiVersion, kind, name, namespace = id.namespace }) => ({
        name,
        namespace,
        workload: { apiVersion, kind, name },
      }));
  return (await listObjects(cli, id, [...workloadKinds, cronJobKind]))
    .filter(({ object }) => object.metadata?.ownerReferences === undefined)
    .flatMap(({ kind: { apiVersion, kind }, name, namespace, object }) =>
      serviceNamesIn(object).map((one) => ({ name: one, namespace, workload: { apiVersion, kind, name } })),
    );
}

/** "compose/shop" and "manifests/shop" tell two apps of one name apart. */
function splitArgument(argument: string): { readonly name: string; readonly service: string | undefined } {
  const [, name = argument, service] = /^((?:(?:compose|manifests)\/)?[^/]*)(?:\/(.*))?$/s.exec(argument) ?? [];
  return { name, service };
}

const namesOf = (services: readonly AppService[]) => services.map(({ name }) => name).join(", ");

export class UnknownServiceError extends Error {
  readonly namespace: string;

  constructor(message: string, namespace: string) {
    super(message);
    this.namespace = namespace;
  }
}

const findService = (services: readonly AppService[], name: string) =>
  services.find((one) => [name, /[a-z\d]/i.test(name) && objectName(name)].includes(one.name));

export function serviceNamed({ id, services }: Omit<Selection, "service">, name: string): AppService {
  const service = findService(services, name);
  if (service !== undefined) return service;
  const message = `${id.name} has no service "${name}". Its services are: ${namesOf(services) || "none"}`;
  throw withFailure(new UnknownServiceError(printable(message), id.namespace), { code: "NotFound" });
}

interface SelectOptions {
  /** Whether only the volumes of the service may be left, as after the rollback of the release that added it. */
  readonly mayBeGone?: boolean | undefined;
}

/** The record lacks an image's VOLUME that a node has created since the last deploy. */
async function servicesWithVolumes(cli: Cli, { id, record }: App): Promise<AppService[]> {
  if (id.type !== "compose") return [];
  const claims = await listObjects(cli, id, [persistentVolumeClaimKind]);
  return [
    ...(record?.services ?? []).flatMap(({ name, workload, mounts }) => (mounts.length > 0 ? { name, workload } : [])),
    ...claims.flatMap(({ object }) => imageVolumeOf(object)?.service ?? []).map((name) => ({ name, workload: name })),
  ].map(({ name, workload }) => ({
    name,
    namespace: id.namespace,
    workload: { apiVersion: "apps/v1", kind: "Deployment", name: workload },
  }));
}

async function selectIn(cli: Cli, app: App, name: string | undefined, options?: SelectOptions): Promise<Selection> {
  const whole = { ...app, services: await listServices(cli, app) };
  if (name === undefined) return { ...whole, service: undefined };
  const gone = options?.mayBeGone && !findService(whole.services, name) && (await servicesWithVolumes(cli, app));
  return { ...whole, service: findService(gone || [], name) ?? serviceNamed(whole, name) };
}

/** Throws if there is no such app or service. */
export async function select(cli: Cli, argument: string, options?: SelectOptions): Promise<Selection> {
  const { name, service } = splitArgument(argument);
  rejectEmptyNamespace(cli.flags);
  return selectIn(cli, await findApp(cli, name), service, options);
}

export async function selectForChange(cli: Cli, argument: string, options?: SelectOptions): Promise<Selection> {
  const selection = await select(cli, argument, options);
  await requireRoleDeploy(cli, selection.id);
  return selection;
}

/** Returns undefined if there is no such app. */
export async function lookUpSelection(cli: Cli, argument: string): Promise<Selection | undefined> {
  const { name, service } = splitArgument(argument);
  const app = await lookUpApp(cli, name);
  return app && selectIn(cli, app, service);
}

/**
 * Handles the error of kubectl's reading of `argument`, by reading it as an app. If there is none, throws that error
 * with the nearest names.
 */
export async function selectInstead(cli: Cli, argument: string, error: unknown): Promise<Selection> {
  const mayBeCustomKind = error instanceof UnknownKindError && cli.kinds.generation === 1;
  const isFailure = error instanceof StatusError && !isNotFound(error) && !isForbidden(error);
  if (mayBeCustomKind || isFailure || error instanceof ConnectionFailed || !(error instanceof Error)) throw error;
  const selection = await lookUpSelection(cli, argument);
  if (selection !== undefined) return selection;
  const { name } = splitArgument(argument);
  const nearest = await nearestApps(cli, name);
  if (nearest !== undefined) error.message += `\nThere is no app "${printable(name)}" either${nearest}`;
  throw error;
}

export const projectOf = ({ id: { name, namespace } }: App): TargetProject => ({
  name,
  namespace,
  definition: undefined,
});

/** Returns the Compose project and the chosen service, if any. `instead` is kubectl's command for manifests. */
export function composeServicesOf(selection: Selection, instead: (workload: string) => readonly string[]) {
  const { id, service, services } = selection;
  const first = service ?? services[0];
  if (first === undefined) throw new Error(printable(`${id.name} has no services. Deploy it first`));
  if (id.type === "manifests") {
    const command = wherryCommand(instead(`${first.workload.kind.toLowerCase()}/${first.name}`), first.namespace);
    throw new Error(printable(`${id.name} was deployed from manifests, so use a command such as: ${command}`));
  }
  if (service?.workload.kind === "CronJob")
    throw new Error(`${service.name} is a scheduled command, which follows its service. Name that service instead`);
  return { target: projectOf(selection), names: service === undefined ? [] : [service.name] };
}

/** The service in which a command runs: the chosen one, or else the one with the domain. */
export async function mainService(cli: Cli, { id, record, services, service }: Selection): Promise<AppService> {
  if (service !== undefined) return service;
  const { api } = await cli.session();
  const { items: ingresses } = await readAnyList(api, ingressKind, id.namespace, {});
  const routed = [
    ...ingresses.flatMap(backendNames),
    ...(record?.services ?? []).flatMap(({ name, routes }) => (routes.length > 0 ? objectName(name) : [])),
  ];
  const servers = services.filter(({ workload }) => !workload.kind.endsWith("Job"));
  const withDomain = servers.filter(({ name }) => routed.includes(name));
  const candidates = withDomain.length > 0 ? withDomain : servers.length > 0 ? servers : services;
  const [first, second] = candidates;
  if (first === undefined) throw new Error(printable(`${id.name} has no services. Deploy it first`));
  if (second === undefined) return first;
  const { hostService, isDockerfileApp } = (await readSettings(api, id)) ?? {};
  const mainName = isDockerfileApp ? "web" : hostService && objectName(hostService);
  const main = candidates.find(({ name }) => name === mainName);
  if (main !== undefined) return main;
  const problem = withDomain.length > 0 ? "several services with a domain" : "no service with a domain";
  throw new UsageError(
    printable(
      `${id.name} has ${problem}. Name one of ${namesOf(candidates)}, as in ${quoted(`${id.name}/${first.name}`)}`,
    ),
  );
}
