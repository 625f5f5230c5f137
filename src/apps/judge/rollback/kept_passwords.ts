/** Gives a restored release the passwords that `wherry db password` has set since. See model/passwords/DESIGN.md. */

import { isDeepStrictEqual } from "node:util";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { isRecord } from "../../../lib/record.ts";
import { composeEnvironmentLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { type PasswordEntry, readHistory } from "../../model/passwords/history.ts";
import { replaceWithin } from "../../model/passwords/replace.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { parseSettingsSecret, settingsLabel } from "../../model/settings/saved.ts";
import { withSettings } from "./kept_settings.ts";

export async function withKeptPasswords(api: RestClient, id: DeploymentId, restored: Bundle): Promise<Bundle> {
  const history = id.type === "compose" ? await readHistory(api, id).catch(ignoreForbiddenOrNotFound) : undefined;
  let bundle = restored;
  for (const entry of history ?? []) {
    const password = entry.pending ?? entry.passwords.at(-1);
    const isUsed = bundle.services.some(({ variables }) => Object.hasOwn(variables, entry.variable));
    if (password === undefined || !isUsed) continue;
    const manifests = withNewSecrets(bundle.manifests, entry, password);
    const saved = parseSettingsSecret(manifests.find(({ object }) => isSettings(object))?.object);
    const variables = { ...(saved ?? bundle.definition?.settings)?.variables, [entry.variable]: password };
    bundle = await withSettings(api, id, { ...bundle, manifests }, { variables });
  }
  return bundle;
}

const hasVariables = ({ metadata }: AnyObject) => metadata?.labels?.[composeEnvironmentLabel] !== undefined;
const isSettings = ({ metadata }: AnyObject) => metadata?.labels?.[settingsLabel] !== undefined;

/**
 * A changed Secret of variables gets a new name, so that each pod that uses it is replaced. Otherwise a service that
 * the failed deploy had not reached would go on with the old password.
 */
function withNewSecrets(manifests: readonly Manifest[], entry: PasswordEntry, password: string): Manifest[] {
  const number = entry.pending === undefined ? entry.passwords.length : entry.passwords.length + 1;
  const changed = manifests.filter(
    ({ object }) => hasVariables(object) && !isDeepStrictEqual(withPassword(object, entry, password), object),
  );
  const newNames = new Map(changed.map(({ name }) => [name, `${name}-p${number}`]));
  const rewrite = (object: AnyObject): AnyObject =>
    JSON.parse(JSON.stringify(withPassword(object, entry, password)), (_, value) => newNames.get(value) ?? value);
  return manifests.map((one) => ({
    ...one,
    name: newNames.get(one.name) ?? one.name,
    object: rewrite(one.object),
    originalObject: rewrite(one.originalObject),
  }));
}

function withPassword(object: AnyObject, { keys, passwords }: PasswordEntry, password: string): AnyObject {
  if (object.kind !== "Secret" || !isRecord(object.data) || isSettings(object)) return object;
  const longestFirst = passwords.toSorted((a, b) => b.length - a.length);
  const encode = (text: string) => Buffer.from(text).toString("base64");
  const replace = (key: string, encoded: unknown) => {
    const text = Buffer.from(String(encoded), "base64").toString();
    if (passwords.includes(text)) return keys.includes(key) ? encode(password) : encoded;
    // One password can be a part of another, so only the longest that the text has is replaced.
    const old = longestFirst.find((one) => replaceWithin(text, one, "") !== text);
    return old === undefined ? encoded : encode(replaceWithin(text, old, password));
  };
  const data = Object.fromEntries(Object.entries(object.data).map(([key, value]) => [key, replace(key, value)]));
  return { ...object, data };
}
