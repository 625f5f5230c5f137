/** Saves a deploy request's domain and variables where `wherry deploy`, `wherry compose` and Git sources read them. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { type Bundle, resolveBundle } from "../bundle.ts";
import type { ReadResult } from "../read/input.ts";
import { type SavedSettings, settingsIn, settingsPath, settingsSecret } from "../saved_settings.ts";
import type { DeployRequest } from "./protocol.ts";

/**
 * Adds the settings Secret to a project's bundle. A Compose project without a domain does not get a new one, so that
 * `wherry compose up` takes its variables from .env. Nothing is added for a user who may not read Secrets.
 */
export async function withSettings(
  api: RestClient,
  bundle: Bundle,
  read: ReadResult,
  request: DeployRequest,
): Promise<Bundle> {
  const { namespace, projectName: name } = bundle;
  if (name === undefined) return bundle;
  const secret = await findObject(api, settingsPath({ name, namespace })).catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
    return "forbidden" as const;
  });
  if (secret === "forbidden" || !(secret || request.host || read.isDockerfileApp)) return bundle;
  const object = settingsSecret(name, settingsOf(request, read, settingsIn(secret)));
  const { manifests } = await resolveBundle(api, { ...read, objects: [{ source: "settings", object }] }, namespace);
  return { ...bundle, manifests: [...manifests, ...bundle.manifests] };
}

function settingsOf(request: DeployRequest, read: ReadResult, earlier: SavedSettings | undefined): SavedSettings {
  const { host, port, tls, variables, profiles = [] } = request;
  const isDockerfileApp = read.isDockerfileApp === true;
  // A variable that the Compose files no longer use may be the password for a removed service's volume.
  const unused = Object.entries(earlier?.variables ?? {}).filter(
    ([name]) => !isDockerfileApp && !read.variables.some((variable) => variable.name === name),
  );
  const allVariables = Object.entries({ ...Object.fromEntries(unused), ...variables });
  return {
    host: host || undefined,
    hostService: read.domain?.service,
    port,
    tls,
    // Sort the variables, so that a repeated request leaves the Secret unchanged.
    variables: Object.fromEntries(allVariables.toSorted(([a], [b]) => (a < b ? -1 : 1))),
    ignoresDotEnv: earlier?.ignoresDotEnv,
    files: earlier?.isDockerfileApp === isDockerfileApp ? earlier.files : undefined,
    profiles: profiles.length > 0 ? [...profiles] : undefined,
    isDockerfileApp,
    directories: earlier?.directories ?? [],
  };
}
