/** Gives a restored release the passwords that `wherry db password` has set since. See model/passwords/DESIGN.md. */

import { isDeepStrictEqual } from "node:util";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { composeEnvironmentLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { environmentSecretName } from "../../compose/service/environment.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { withHiddenPassword } from "../../model/passwords/hidden.ts";
import { newestPassword, type PasswordEntry, readHistory } from "../../model/passwords/history.ts";
import { hasPasswordInSecret } from "../../model/passwords/objects.ts";
import { isSettings } from "../../model/passwords/texts.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { parseSettingsSecret } from "../../model/settings/saved.ts";
import { withSettings } from "./kept_settings.ts";

export async function withKeptPasswords(api: RestClient, id: DeploymentId, restored: Bundle): Promise<Bundle> {
  const history = id.type === "compose" ? await readHistory(api, id).catch(ignoreForbiddenOrNotFound) : undefined;
  let bundle = restored;
  for (const entry of history ?? []) {
    const password = newestPassword(entry);
    const objects = bundle.manifests.map(({ object }) => object);
    const isUsed =
      bundle.services.some(({ variables }) => Object.hasOwn(variables, entry.variable)) ||
      hasPasswordInSecret(objects, entry);
    if (password === undefined || !isUsed) continue;
    const manifests = await withNewSecrets(id.name, bundle.manifests, entry, password);
    const saved = parseSettingsSecret(manifests.find(({ object }) => isSettings(object))?.object);
    const variables = { ...(saved ?? bundle.definition?.settings)?.variables, [entry.variable]: password };
    bundle = await withSettings(api, id, { ...bundle, manifests }, { variables });
  }
  return bundle;
}

/**
 * A changed Secret of variables gets the name that a deploy would give it. So exactly those pods are replaced that have
 * another password, and the next deploy replaces none.
 */
async function withNewSecrets(project: string, manifests: readonly Manifest[], entry: PasswordEntry, password: string) {
  const objects = withHiddenPassword(
    manifests.map((one) => one.object),
    entry,
    password,
  );
  const originals = withHiddenPassword(
    manifests.map((one) => one.originalObject),
    entry,
    password,
  );
  const newNames = new Map<unknown, string>();
  for (const [at, { metadata, data }] of objects.entries()) {
    const workload = metadata?.labels?.[composeEnvironmentLabel];
    if (workload !== undefined && !isDeepStrictEqual(data, manifests[at]?.object.data))
      newNames.set(metadata?.name, await environmentSecretName(project, workload, data));
  }
  const renamed = (object: AnyObject): AnyObject =>
    JSON.parse(JSON.stringify(object), (_, value) => newNames.get(value) ?? value);
  const all = objects.map((object, at): Manifest => {
    const { name = "", namespace } = object.metadata ?? {};
    const manifest = manifests[at] ?? { source: "password", kind: secretKind, namespace, name };
    return {
      ...manifest,
      name: newNames.get(manifest.name) ?? manifest.name,
      object: renamed(object),
      originalObject: renamed(originals[at] ?? object),
    };
  });
  // A new Secret must exist before the workload that reads it.
  return [...all.slice(manifests.length), ...all.slice(0, manifests.length)];
}
