/**
 * The flags of `wherry deploy` that later commands reuse. They are stored in a Secret that belongs to the project, so a
 * rollback restores them together with the services. Deploys from the console and from Git sources also update these
 * settings.
 */

import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { objectName } from "../../compose/project/names.ts";
import type { ComposedObject } from "../../compose/service/context.ts";
import { findFork } from "../record/find_fork.ts";
import { savedSettingsSecretName } from "../record/secret_names.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../record/store.ts";
import { readContent } from "../releases/content.ts";
import { readReleases } from "../releases/ledger.ts";
import { SavedSettings } from "./schema.ts";

export interface ProjectRef {
  /** The project name as the user wrote it, not the normalized label value. */
  readonly name: string;
  readonly namespace: string;
}

export const settingsLabel = "wherry.io/settings";
const settingsKey = "settings.json";
const secretName = (project: string) => savedSettingsSecretName(objectName(project));

export const settingsPath = ({ name, namespace }: ProjectRef) => resourcePath(secretKind, namespace, secretName(name));

// Parsing puts the keys in the schema's order, so that equal settings give an unchanged Secret.
export const settingsData = (settings: SavedSettings) => ({
  [settingsKey]: Buffer.from(JSON.stringify(SavedSettings.parse(settings))).toString("base64"),
});

export const settingsSecret = (project: string, settings: SavedSettings): ComposedObject => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: {
    name: secretName(project),
    labels: { [composeProjectLabel]: objectName(project), [settingsLabel]: "true" },
  },
  data: settingsData(settings),
});

/** Returns undefined if the Secret is missing or damaged. */
export function parseSettingsSecret(secret: unknown): SavedSettings | undefined {
  try {
    const json = Buffer.from(String(fieldOf(secret, "data", settingsKey)), "base64").toString();
    return SavedSettings.parse(JSON.parse(json));
  } catch {
    return undefined;
  }
}

/** Returns undefined if the project has no saved settings, or if the user may not read Secrets. */
export async function readSettings(api: RestClient, { name, namespace }: ProjectRef) {
  const secret = await findObject(api, settingsPath({ name, namespace })).catch(ignoreForbiddenOrNotFound);
  if (secret === undefined) return settingsOfLastRelease(api, { name, namespace }).catch(ignoreForbiddenOrNotFound);
  const settings = parseSettingsSecret(secret);
  if (settings !== undefined) return withoutRolledBackSettings(api, { name, namespace }, settings);
  throw new Error(
    `the saved domain and variables of ${name} are damaged. To use those of its last release, run: wherry delete secret ${secretName(name)} -n ${namespace}`,
  );
}

/**
 * Discards the settings, except for `directories`, if the project was rolled back to a release that had no settings
 * Secret. Such a rollback does not delete the Secret. It only marks the Secret as an "orphan" (no longer part of the
 * release) in the deployment's record.
 */
export async function withoutRolledBackSettings(
  api: RestClient,
  project: ProjectRef,
  settings: SavedSettings,
): Promise<SavedSettings> {
  const record = await readRecord(api, { type: "compose", ...project });
  const entry = record?.objects.find(({ kind, name }) => kind === "Secret" && name === secretName(project.name));
  return entry?.isOrphan ? { variables: {}, directories: settings.directories } : settings;
}

/**
 * Reads the settings from the last saved release. Used if the settings Secret is missing, which can happen after
 * `compose down`. That command deletes the Secret if the Secret holds no variables, but keeps the releases as long as
 * the project has data.
 */
async function settingsOfLastRelease(api: RestClient, project: ProjectRef): Promise<SavedSettings | undefined> {
  return settingsAmong(await objectsOfLastRelease(api, project), project);
}

export async function objectsOfLastRelease(api: RestClient, project: ProjectRef) {
  const id = { type: "compose", ...project } as const;
  const release = (await readReleases(api, id)).find(({ isSaved }) => isSaved);
  return release && (await readContent(api, id, release.number))?.objects;
}

export const settingsAmong = (objects: readonly AnyObject[] | undefined, project: ProjectRef) =>
  parseSettingsSecret(objects?.find(({ metadata }) => metadata?.name === secretName(project.name)));

export async function settingsOfRelease(api: RestClient, project: ProjectRef, number: number) {
  const content = await readContent(api, { ...project, type: "compose" }, number);
  return settingsAmong(content?.objects, project);
}

/** Lists the apps that were deployed from the directory. Without `namespace`, searches all but forks. */
export async function appsDeployedFrom(api: RestClient, directory: string, namespace?: string): Promise<ProjectRef[]> {
  const list = await readAnyList(api, secretKind, namespace, { labelSelector: settingsLabel }).catch(
    ignoreForbiddenOrNotFound,
  );
  const found = (list?.items ?? [])
    .filter((secret) => parseSettingsSecret(secret)?.directories.includes(directory))
    .map(({ metadata }) => ({
      name: metadata?.labels?.[composeProjectLabel] ?? "",
      namespace: metadata?.namespace ?? "",
    }));
  if (namespace !== undefined) return found;
  const forks = await Promise.all(found.map((one) => findFork(api, one.namespace)));
  return found.filter((_, at) => forks[at] === undefined);
}
