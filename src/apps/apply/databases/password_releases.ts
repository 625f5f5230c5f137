/** Recognizes releases that differ only in a database's password, so that either fits the other's data. */

import { isDeepStrictEqual } from "node:util";
import type { Client } from "../../../client/client.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { passwordHistoryLabel } from "../../../wherry_api/deploy/database_logins.ts";
import { historyIn } from "../../model/passwords/history.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { contentIn, releaseSecretName } from "../../model/releases/content.ts";
import type { Release } from "../../model/releases/release.ts";
import { definitionIn } from "../../model/settings/stored_definition.ts";

export async function differOnlyInPassword(
  client: Client,
  id: DeploymentId,
  earlier: Release,
  later: Release,
): Promise<boolean> {
  const { namespace } = id;
  const { items } = await client.listAll(secretKind, { namespace, labelSelector: passwordHistoryLabel });
  const names = items.flatMap(historyIn).map(({ variable }) => variable);
  if (names.length === 0) return false;
  const withoutPasswords = (values: Readonly<Record<string, string>> = {}) =>
    Object.fromEntries(Object.entries(values).filter(([name]) => !names.includes(name)));
  const inputsOf = async ({ number, images }: Release) => {
    const ref = { namespace, name: releaseSecretName(id, number) };
    const content = contentIn(await client.get(secretKind, ref).catch(ignoreForbiddenOrNotFound));
    const definition = content && definitionIn(content);
    if (definition === undefined) return undefined;
    const { files, origin, environment, settings } = definition;
    const variables = withoutPasswords({ ...environment, ...settings.variables });
    return {
      images: images.map(({ image, id, exact }) => exact?.content ?? id ?? image),
      files,
      mounts: origin?.mounts,
      settings: { ...settings, variables, profiles: settings.profiles ?? [] },
    };
  };
  const before = await inputsOf(earlier);
  return before !== undefined && isDeepStrictEqual(before, await inputsOf(later));
}
