/** A database's image reads its passwords only for an empty volume, so a new value alone locks the app out. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { namespaceToName, wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import type { Login } from "../../../wherry_api/deploy/database_logins.ts";
import { hasServerScript, hasVersionedData } from "../../../wherry_api/deploy/service_description.ts";
import { podVolumesOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { type Container, containersOf, findByKindAndName } from "../../model/objects/workloads.ts";
import type { RecordedService } from "../../model/record/record.ts";
import { decodedDataOf, variablesOf } from "../../model/record/variables.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import type { ChangedLogins } from "../facts/plan.ts";

/** The variables of each account, in the order in which the images read them. */
const accounts = [
  { passwords: ["POSTGRES_PASSWORD"], users: ["POSTGRES_USER"], defaultUser: "postgres" },
  { passwords: ["MARIADB_PASSWORD", "MYSQL_PASSWORD"], users: ["MARIADB_USER", "MYSQL_USER"] },
  { passwords: ["MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD"], users: [], defaultUser: "root" },
];

/** Finds the running databases whose accounts get another password in the variables. */
export function changedLogins({ bundle, changes, liveOf, manifestsToApply, observed }: Comparison): ChangedLogins[] {
  if (bundle.project === undefined || bundle.copyOf === "deploy") return [];
  return changes.flatMap(({ manifest, before, next }) => {
    const live = liveOf(manifest)?.object;
    if (before === undefined || live === undefined) return [];
    const old = accountsOf({ ...before, name: next.name }, live, observed.objects);
    const planned = accountsOf({ ...before, name: next.name }, manifest.object, [
      ...manifestsToApply,
      ...observed.objects,
    ]);
    const logins = planned.flatMap((login, at) =>
      login && old[at] && login.password !== old[at].password ? login : [],
    );
    return logins.length === 0 ? [] : [{ service: next.name, logins }];
  });
}

/** Returns the accounts that the service's image creates with a password. `objects` has the workload's Secrets. */
export const loginsOf = (service: RecordedService, workload: AnyObject, objects: readonly LiveObject[]): Login[] =>
  accountsOf(service, workload, objects).flatMap((login) => login ?? []);

/** Returns one entry for each of `accounts`, or none if the service keeps no accounts. */
function accountsOf(service: RecordedService, workload: AnyObject, objects: readonly LiveObject[]) {
  const container = containerOf(workload, service);
  if (container === undefined || !keepsAccounts(service, workload, container)) return [];
  const valueOfFirst = valueReader(workload, container, service.namespace, objects);
  return accounts.map(({ passwords, users, defaultUser }): Login | undefined => {
    // One env_file can have the variables of both engines.
    if ((defaultUser === "postgres") !== (service.description.engine === "postgres")) return undefined;
    const user = valueOfFirst(users) ?? defaultUser;
    const password = valueOfFirst(passwords);
    return user && password ? { user, password } : undefined;
  });
}

/** The services in `askedAbout` have a hazard already. */
export function databasePasswordHazards(comparison: Comparison, askedAbout: readonly string[]): Hazard[] {
  const { bundle, options } = comparison;
  const isRollback = bundle.copyOf === "release";
  if (isRollback && options.replacesData) return [];
  return changedLogins(comparison).flatMap(({ service, logins }) => {
    if (askedAbout.includes(service)) return [];
    const outcome = options.loginOutcomes?.get(service) ?? "unknown";
    // A rollback may be the repair of a database that does not answer.
    if (outcome === "accepted" || (isRollback && outcome === "unknown")) return [];
    const users = logins.map(({ user }) => user).join(" and ");
    const password = isRollback ? "that release's password" : "the new password";
    const result = outcome === "refused" ? "refuses" : "could not be shown to accept";
    const engine = comparison.changes.find(({ next }) => next.name === service)?.before?.description.engine;
    // A login counts as refused only if the database has answered with these words.
    const answer = engine === "postgres" ? "password authentication failed" : "Access denied";
    const quote = outcome === "refused" ? ` ("${answer}")` : "";
    const message = `${service} ${result} ${password} of ${users}${quote}. A database reads that variable only when it is created, so the app could not log in`;
    const app = { name: bundle.projectName ?? `${bundle.project}`, namespace: bundle.namespace };
    const command = wherryCommand(["db", "password", `${app.name}/${service}`], namespaceToName(app));
    const remedy = isRollback
      ? "To keep the current password, deploy that release's files with it instead"
      : `To change it in both, run "${command}"`;
    return hazard("blank", [service, "password"], message, remedy);
  });
}

const containerOf = (workload: AnyObject, service: RecordedService) =>
  containersOf(workload).find(({ name }) => name === service.name);

/** False for a client of the database, and for a database that keeps its data in memory. */
function keepsAccounts(service: RecordedService, workload: AnyObject, container: Container): boolean {
  const { engine, isServer } = service.description;
  if (!hasVersionedData(service) || (engine !== undefined && !isServer && !hasServerScript(container))) return false;
  const dataMounts = container.volumeMounts?.filter(({ mountPath }) =>
    /^\/var\/lib\/(mysql|postgresql(\/data)?)\/?$/.test(mountPath),
  );
  return !dataMounts?.some(({ name }) => fieldOf(volumeOf(workload, name), "emptyDir") !== undefined);
}

const volumeOf = (workload: AnyObject, name: string | undefined) =>
  podVolumesOf(podTemplateOf(workload)?.spec).find((one) => one.name === name);

/** Returns a function that reads the first of the variables that is set, itself or by its _FILE form. */
function valueReader(
  workload: AnyObject,
  container: Container,
  namespace: string | undefined,
  objects: readonly LiveObject[],
) {
  const variables = variablesOf(container, namespace, objects);
  const readSecretFile = (path: string | undefined) => {
    const mount = container.volumeMounts?.find(({ mountPath }) => mountPath === path);
    const secret = fieldOf(volumeOf(workload, mount?.name), "secret");
    const stored = findByKindAndName(objects, "Secret", namespace, String(fieldOf(secret, "secretName")));
    const subPath = fieldOf(mount, "subPath");
    const item = listAt(secret, "items").find((one) => fieldOf(one, "path") === subPath);
    const text = decodedDataOf(stored?.object ?? {}).get(String(fieldOf(item, "key") ?? subPath));
    return text?.replace(/\n+$/, "");
  };
  return (names: readonly string[]) =>
    names.map((name) => variables.get(name) || readSecretFile(variables.get(`${name}_FILE`))).find(Boolean);
}
