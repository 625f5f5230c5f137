/**
 * The one assumption about what a volume holds: a service that uses one of its app's SQL database services keeps no
 * database in its own volumes. It decides the order of an update, whether a service keeps serving beside a release
 * command, and whether a failed release is rolled back. An explicit `stop-first` withdraws it. Pure.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type DescribedImage, isSqlService, mayBeStore } from "../../../wherry_api/deploy/service_description.ts";
import type { ServiceInfo } from "../../compose/service/mounts.ts";
import { envOf } from "../../model/objects/fields.ts";
import { dependenciesOf } from "../../model/objects/usage.ts";
import { containersOf, projectOf } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot } from "./plan.ts";
import { isReleaseCommand } from "./release_command.ts";

/** One version of a Compose project: its files, a stored release, or what runs. */
export interface AppContents {
  readonly objects: readonly AnyObject[];
  readonly services: readonly Pick<ServiceInfo, "workload" | "description" | "updateOrder" | "fromEnvFiles">[];
}

const sqlScheme = /^(jdbc:)?(postgres|postgis|pgsql|mysql|mariadb)/;

export const runningApp = (
  { objects, record }: ClusterSnapshot,
  namespace?: string,
  project?: string,
): AppContents => ({
  objects: objects
    .filter((one) => one.namespace === namespace && projectOf(one) === project)
    .map(({ object }) => object),
  services: record?.services ?? [],
});

export const isSetToStopFirst = (services: AppContents["services"], workload: string): boolean =>
  services.some((one) => one.workload === workload && one.updateOrder === "stop-first");

/** Whether the workload depends on an SQL database service of the app, or has a variable with its address. */
export function keepsDatabaseElsewhere(app: AppContents, name: string): boolean {
  const deployments = app.objects.filter(({ kind }) => kind === "Deployment");
  const workload = deployments.find((one) => nameOf(one) === name);
  if (workload === undefined || isSetToStopFirst(app.services, name)) return false;
  // A store that waits for the database, such as its replica, has data of its own.
  if (isSqlDatabase(app, workload) || describedImagesOf(app, workload).some(mayBeStore)) return false;
  const commands = app.objects.filter(
    (one) => isReleaseCommand(one) && nameOf(one) in dependenciesOf(workload) && imageOf(one) === imageOf(workload),
  );
  const dependencies = [workload, ...commands].flatMap((one) => Object.keys(dependenciesOf(one)));
  const addresses = ownVariables(app, workload).map(addressIn);
  return deployments.some((other) => {
    const references = addresses.filter(({ host }) => other !== workload && host === nameOf(other));
    if (references.some(({ scheme }) => sqlScheme.test(scheme))) return true;
    return isSqlDatabase(app, other) && (references.length > 0 || dependencies.includes(nameOf(other)));
  });
}

const databaseScheme = /^(jdbc:)?(postgres|postgis|pgsql|mysql|mariadb|mongodb|sqlserver|mssql|oracle|libsql)/;
const databaseVariable = /^(?=.*(DB|DATABASE|^PG|POSTGRES|SQL|MONGO)).*(HOST|SERVER|ADDR)/i;

/** Whether a variable of the workload has the address of a database server, inside or outside the app. */
export const namesDatabaseServer = (objects: readonly AnyObject[], workload: AnyObject): boolean =>
  ownVariables({ objects, services: [] }, workload).some(
    ([name, value]) => databaseScheme.test(value) || databaseVariable.test(name),
  );

const nameOf = ({ metadata }: AnyObject) => metadata?.name ?? "";
const imageOf = (workload: AnyObject) => containersOf(workload)[0]?.image ?? "";

/** The image of the workload's first container, with the description of each service that the workload runs. */
function describedImagesOf({ services }: AppContents, workload: AnyObject): DescribedImage[] {
  const image = imageOf(workload);
  const own = services.filter((one) => one.workload === nameOf(workload));
  return own.length === 0 ? [{ image }] : own.map(({ description }) => ({ image, description }));
}

/** A service that is named after a database, such as `postgres`, is taken to be one. */
const isSqlDatabase = (app: AppContents, workload: AnyObject) =>
  isSqlService({ image: nameOf(workload) }) || describedImagesOf(app, workload).some(isSqlService);

/** Leaves out the variables of an `env_file`, because projects often give one file to all of their services. */
function ownVariables({ objects, services }: AppContents, workload: AnyObject): [name: string, value: string][] {
  const shared = services.flatMap((one) => (one.workload === nameOf(workload) && one.fromEnvFiles) || []);
  return envOf(containersOf(workload)[0]).flatMap((variable): [string, string][] => {
    const name = String(variable.name);
    const reference = variable.valueFrom?.secretKeyRef;
    const secret = objects.find((one) => one.kind === "Secret" && nameOf(one) === reference?.name);
    const stored = Buffer.from(String(fieldOf(secret, "data", String(reference?.key)) ?? ""), "base64");
    return shared.includes(name) ? [] : [[name, String(variable.value ?? stored)]];
  });
}

/** Reads a URL, or HOST[:PORT] in a variable such as DB_HOST. */
function addressIn([name, value]: readonly [string, string]) {
  const [, scheme = "", host] = /^([\w:+.-]+):\/\/(?:\S*@)?([\w-]+)(?:[:/?]|$)/.exec(value) ?? [];
  return { scheme, host: host ?? (/HOST|SERVER|ADDR/i.test(name) ? value.replace(/:\d+$/, "") : undefined) };
}

/** Whether the old version of a service may keep using its volumes while the one-shot `step` runs. */
export const servesBesideCommand = (step: AnyObject, old: AppContents, next: AppContents["services"], name: string) =>
  isReleaseCommand(step) && keepsDatabaseElsewhere(old, name) && !isSetToStopFirst(next, name);
