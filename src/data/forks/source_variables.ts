/** Lets a checkout be deployed into the fork of an app that a Git source deploys. */

import { parseRecord } from "../../apps/model/record/store.ts";
import { readSettings, settingsSecret } from "../../apps/model/settings/saved.ts";
import { readDefinition } from "../../apps/model/settings/stored_definition.ts";
import { anyObject } from "../../client/rest/object.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { BackedUpObject } from "../backup/objects.ts";
import { createIfMissing } from "../volumes/trash/create_objects.ts";
import type { ForkContext } from "./context.ts";

/** The source keeps such an app's variables, and a fork has no source. The newest release has those of the services. */
export async function saveSourceVariables(
  { api, client }: ForkContext,
  namespace: string,
  originals: readonly BackedUpObject[],
): Promise<void> {
  for (const { plural, object } of originals) {
    const record = plural === "configmaps" ? parseRecord(anyObject(object)) : undefined;
    if (record?.owner.type !== "source" || record.id.type !== "compose") continue;
    const id = { ...record.id, namespace };
    const saved = await readSettings(api, id);
    const released = (await readDefinition(api, id))?.settings;
    if (released === undefined) continue;
    const variables = { ...saved?.variables, ...released.variables };
    const secret = settingsSecret(id.name, { directories: [], ...released, ...saved, variables });
    const metadata = { ...secret.metadata, namespace };
    if ((await createIfMissing(client, { plural: "secrets", object: { ...secret, metadata } })) === undefined)
      await client.patch(secretKind, { namespace, name: metadata.name }, "application/merge-patch+json", {
        data: secret.data,
      });
  }
}
