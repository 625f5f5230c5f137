/** Reads what earlier deploys of a project decided, so that the conversion keeps ports, mounts and versions. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { exactImageOf } from "../../../wherry_api/deploy/exact_images.ts";
import { undecidedHttpsHosts } from "../../../wherry_api/networking/https_redirect.ts";
import { routersAnnotation } from "../../../wherry_api/networking/routers.ts";
import { objectName } from "../../compose/project/names.ts";
import type { EarlierChoices } from "../../compose/service/context.ts";
import type { ServiceInfo } from "../../compose/service/mounts.ts";
import { isAddedDatabase } from "../../compose/source_code/databases.ts";
import { openRoutesOf, routesOf } from "../../model/objects/exposure.ts";
import { containersOf, projectOf } from "../../model/objects/workloads.ts";
import { LiveObjects } from "../../model/record/live_objects.ts";
import type { DeploymentRecord } from "../../model/record/record.ts";
import { mergeRoutePorts, routePortsOf } from "../../model/record/route_ports.ts";
import { readRecord } from "../../model/record/store.ts";
import { type ProjectRef, readSettings } from "../../model/settings/saved.ts";

interface Converted {
  readonly objects: readonly AnyObject[];
  readonly services: readonly ServiceInfo[];
}

/**
 * `converted` is the result of a conversion without earlier choices. Returns undefined if it agrees with them, so that
 * most deploys convert only once.
 */
export async function findEarlierChoices(
  api: RestClient,
  findProject: () => Promise<ProjectRef>,
  { objects, services }: Converted,
): Promise<EarlierChoices | undefined> {
  const binds = services.flatMap(({ name, mounts }) =>
    mounts.flatMap(({ identity, path, backing, omitsFiles }) =>
      identity?.type === "path"
        ? { key: `${name}:${identity.source}:${path}`, source: identity.source, backing, omitsFiles }
        : [],
    ),
  );
  const hasRefusedLabels = services.some(({ labelError }) => labelError);
  const hasRoutes = hasRefusedLabels || objects.some(({ kind }) => kind === "Ingress");
  const hasDatabase = services.some(({ name, variables }) => isAddedDatabase(name, Object.keys(variables)));
  const limited = objects.flatMap(containersOf).filter((one) => fieldOf(one, "resources", "limits"));
  if (!hasRoutes && binds.length === 0 && !hasDatabase && limited.length === 0) return undefined;
  const { name, namespace } = await findProject();
  const live = new LiveObjects(api);
  const labelSelector = `${composeProjectLabel}=${objectName(name)}`;
  const kinds = hasRoutes
    ? [ingressKind, serviceKind, deploymentKind, daemonSetKind, podKind]
    : hasDatabase
      ? [deploymentKind]
      : [];
  const [record] = await Promise.all([
    readRecord(api, { type: "compose", name, namespace }),
    live.list(kinds.map((kind) => ({ kind, namespace, labelSelector }))),
  ]);
  const mounts = (record?.services ?? []).flatMap((service) => service.mounts.map((mount) => ({ service, ...mount })));
  const copiedMounts = mounts.flatMap(({ service, identity, path, backing }) =>
    backing.type === "copy" && identity?.type === "path" ? `${service.name}:${identity.source}:${path}` : [],
  );
  const dataSources = mounts.flatMap(({ identity, backing, isWritable, omitsFiles }) =>
    identity?.type === "path" && backing.type === "claim" && isWritable && !omitsFiles ? identity.source : [],
  );
  const deployedRoutes = mergeRoutePorts(routePortsOf(live.objects.map(({ object }) => object)), record?.routePorts);
  const newRoutes = routePortsOf(objects);
  const changesPort =
    hasRoutes &&
    deployedRoutes.some(({ route, port }) =>
      port === undefined ? newRoutes.length > 0 : !newRoutes.some((one) => one.route === route && one.port === port),
    );
  const changesKind = binds.some(
    ({ key, source, backing, omitsFiles }) =>
      (copiedMounts.includes(key) && backing.type !== "copy") ||
      (dataSources.includes(source) && (backing.type === "copy" || omitsFiles)),
  );
  const databaseImages = databaseImagesIn(record);
  const changesVersion = objects
    .flatMap(containersOf)
    .some(({ name = "", image }) => Object.hasOwn(databaseImages, name) && databaseImages[name] !== image);
  const servers = (record?.services ?? []).filter(({ description }) => description.isServer);
  const serverImages = Object.fromEntries(servers.map(({ name, image }) => [name, image]));
  const changesDatabase = changesVersion || limited.some(({ name = "" }) => Object.hasOwn(serverImages, name));
  const plainHttpHosts = live.objects.flatMap(({ object }) => undecidedHttpsHosts(object));
  const hasRouters = objects.some(({ metadata }) => metadata?.annotations?.[routersAnnotation] !== undefined);
  const ownRoutes = live.objects.flatMap(({ object }) => routesOf(object));
  const openRoutes = live.objects.flatMap(({ object }) => openRoutesOf(object));
  const addsRoute = objects.flatMap(routesOf).some((route) => !openRoutes.includes(route));
  const otherRoutes =
    hasRouters || hasRefusedLabels || addsRoute ? await readOtherRoutes(api, namespace, openRoutes) : [];
  if (!changesPort && !changesKind && !changesDatabase && plainHttpHosts.length + otherRoutes.length === 0)
    return undefined;
  // A port from --port was no guess, and --no-port asks for one.
  const settings = changesPort ? await readSettings(api, { name, namespace }) : undefined;
  const routes = deployedRoutes.filter(({ isDomain, port }) => !isDomain || port !== settings?.port);
  const [postgresDistribution] = live.objects.flatMap(
    ({ object }) => exactImageOf(object, databaseImages.postgres)?.postgres?.distribution ?? [],
  );
  const databases = { databaseImages, serverImages, postgresDistribution };
  return { routes, dataSources, copiedMounts, ...databases, plainHttpHosts, otherRoutes, ownRoutes };
}

async function readOtherRoutes(api: RestClient, namespace: string, ownRoutes: readonly string[]) {
  const live = new LiveObjects(api);
  await live.list([{ kind: ingressKind, namespace }]);
  return live.objects
    .filter((one) => projectOf(one) === undefined)
    .flatMap(({ name, object }) => routesOf(object).map((route) => ({ namespace, ingress: name, route })))
    .filter(({ route }) => !ownRoutes.includes(route));
}

/** The record lists a removed database for as long as its volume exists. */
export const databaseImagesIn = (record: DeploymentRecord | undefined): Record<string, string> =>
  Object.fromEntries(
    (record?.services ?? []).flatMap(({ name, interpolated, image, mounts }) =>
      isAddedDatabase(name, interpolated) && mounts.length > 0 ? [[name, image]] : [],
    ),
  );
