/**
 * Stores the variable values that Wherry generates for a Compose project, such as passwords, in one Secret. The CLI,
 * the web console and Git sync therefore all deploy the same values.
 */

import { type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../client/rest/object.ts";
import type { Random } from "../../env/random.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { passwordHistoryKey } from "../../wherry_api/deploy/database_logins.ts";
import { addressDomainOf } from "../../wherry_api/networking/apps_domain.ts";
import { canonicalVariableName, domainOf } from "../compose/project/coolify.ts";
import { objectName } from "../compose/project/names.ts";
import { DeployError } from "../model/api/context.ts";
import { describeRbacDenial } from "../model/api/failure_text.ts";
import { deleteObject } from "../model/api/objects.ts";
import type { ReadResult, Variable } from "../model/deploy_input.ts";
import { domainsOf } from "../model/objects/exposure.ts";
import { generatedValuesLabel, generatedValuesSecret } from "../model/record/secret_names.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../model/record/store.ts";
import { readAppsDomain } from "../model/settings/auto_host.ts";
import { objectsOfLastRelease, type ProjectRef, settingsAmong } from "../model/settings/saved.ts";
import { generatedValues, withGenerated } from "./read/generated.ts";

type Values = Readonly<Record<string, string>>;

const secretTargetOf = ({ name, namespace }: ProjectRef) => ({
  kind: secretKind,
  namespace,
  name: generatedValuesSecret(objectName(name)),
});

function rethrowAsDeployError(error: unknown): never {
  const denialMessage = describeRbacDenial(error);
  throw denialMessage === undefined
    ? error
    : new DeployError(`the generated variables cannot be kept, because ${denialMessage}`);
}

async function findSecret(api: RestClient, project: ProjectRef): Promise<AnyObject | undefined> {
  const { namespace, name } = secretTargetOf(project);
  const secret = await findObject(api, resourcePath(secretKind, namespace, name));
  if (secret !== undefined && secret.metadata?.labels?.[generatedValuesLabel] !== objectName(project.name))
    throw new DeployError(`the Secret ${name} is used for something else: rename it, or rename the project`);
  return secret;
}

function valuesOf(secret: AnyObject | undefined): Values {
  const entries = Object.entries(isRecord(secret?.data) ? secret.data : {}).filter(
    ([name]) => name !== passwordHistoryKey,
  );
  return Object.fromEntries(entries.map(([name, value]) => [name, Buffer.from(String(value), "base64").toString()]));
}

/** Returns the project's stored values. The result is empty if the Secret is missing or the user may not read it. */
export async function readStoredValues(api: RestClient, project: ProjectRef): Promise<Values> {
  const { namespace, name } = secretTargetOf(project);
  return valuesOf(await findObject(api, resourcePath(secretKind, namespace, name)).catch(ignoreForbiddenOrNotFound));
}

/**
 * Returns the stored values, plus newly generated values for variables that have none. The new values are not stored
 * until the project is applied (see `storeValues`).
 */
export async function loadOrGenerateValues(
  api: RestClient,
  project: ProjectRef,
  variables: readonly Variable[],
  random: Random,
  userValues: Readonly<Record<string, string | undefined>>,
): Promise<Values> {
  if (!variables.some(({ generate }) => generate !== undefined)) return {};
  const [secret, record, appsDomain] = await Promise.all([
    findSecret(api, project).catch(rethrowAsDeployError),
    readRecord(api, { type: "compose", ...project }),
    variables.some(({ generate }) => generate === "domain") ? readAppsDomain(api) : undefined,
  ]);
  const deployedVariableNames = record?.services.flatMap((service) => [
    ...service.variables,
    ...(service.interpolated ?? []),
  ]);
  return generatedValues(variables, random, {
    userValues,
    stored: await withoutReplacedDomain(api, project, variables, valuesOf(secret)),
    domain: appsDomain?.domain,
    previouslySetNames: deployedVariableNames,
    isDeployed: Boolean(record?.services.length),
  });
}

/**
 * A generated name gives way to a main domain. It stays only if the last release had both, as versions before 0.6.0
 * allowed. The name remains in the Secret, for a rollback and for the removal of the main domain.
 */
async function withoutReplacedDomain(api: RestClient, project: ProjectRef, all: readonly Variable[], stored: Values) {
  const ofHost = all.flatMap(({ name, isSetByHost }) => (isSetByHost ? name : []));
  const ids = ofHost.map(canonicalVariableName);
  const names = Object.keys(stored).filter((name) => ids.includes(canonicalVariableName(name)));
  // If another port has a name of its own, the variable would fall back to that name.
  const hasOtherPort = all.some(({ name, isSetByHost }) => !isSetByHost && ids.includes(canonicalVariableName(name)));
  if (names.length !== 1 || hasOtherPort) return stored;
  const [name = ""] = names;
  const objects = await objectsOfLastRelease(api, project).catch(ignoreForbiddenOrNotFound);
  const isServed = objects?.flatMap(domainsOf).includes(domainOf(name, stored)?.hosts[0] ?? "");
  if (objects === undefined || (isServed && settingsAmong(objects, project)?.host)) return stored;
  const { [name]: _, ...others } = stored;
  return others;
}

const placeholderRandom: Random = { bytes: (length) => new Uint8Array(length), fraction: () => 0 };

/**
 * Reads the project's files before the values of its generated variables are available. Those values are stored under
 * the project's name, which is known only after the files are read. If reading fails without the values, this function
 * tries again with placeholders.
 */
export async function readWithPlaceholders<Read extends ReadResult>(
  readProject: (variables: Values) => Promise<Read>,
  userValues: Values,
): Promise<Read> {
  const first = await readProject(userValues);
  const values = generatedValues(first.variables, placeholderRandom, {
    userValues,
    domain: addressDomainOf("192.0.2.1"),
  });
  return first.problem === undefined || Object.keys(values).length === 0
    ? first
    : readProject(withGenerated(userValues, values));
}

/**
 * Stores the values that the Secret does not have yet. Throws DeployError if a concurrent deploy has already stored
 * different values.
 */
export async function storeValues(api: RestClient, project: ProjectRef, values: Values): Promise<void> {
  if (Object.keys(values).length === 0) return;
  const existingSecret = await findSecret(api, project).catch(rethrowAsDeployError);
  const stored = valuesOf(existingSecret);
  const changed = Object.keys(values).filter((name) => stored[name] !== values[name]);
  if (changed.length === 0) return;
  if (changed.some((name) => stored[name]))
    throw new DeployError({ because: "another deploy has generated the variables first. Try again" });
  const { namespace, name } = secretTargetOf(project);
  const metadata = existingSecret?.metadata ?? { name, labels: { [generatedValuesLabel]: objectName(project.name) } };
  const body = { apiVersion: "v1", kind: "Secret", metadata, data: existingSecret?.data, stringData: values };
  const path = existingSecret ? resourcePath(secretKind, namespace, name) : resourcePath(secretKind, namespace);
  await api.json({ method: existingSecret ? "PUT" : "POST", path, body }).catch(rethrowAsDeployError);
}

export async function deleteGeneratedValues(api: RestClient, project: ProjectRef): Promise<void> {
  try {
    const uid = (await findSecret(api, project))?.metadata?.uid;
    if (uid !== undefined) await deleteObject(api, secretTargetOf(project), { uid });
  } catch (error) {
    if (!(error instanceof DeployError) && !isNotFound(error)) throw error;
  }
}
