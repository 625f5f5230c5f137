import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreNotFound, isNotFound } from "../../kinds/meta/status_error.ts";

export interface SecretRef {
  readonly namespace: string;
  readonly name: string;
}

const mergePatch = "application/merge-patch+json";

export async function readSecret(client: Client, secretRef: SecretRef): Promise<Observed<Secret> | undefined> {
  return client.get(secretKind, secretRef).catch(ignoreNotFound);
}

/** Merges values into a Secret's data; null removes a key. Creates the Secret if it does not exist. */
export async function mergeIntoSecret(
  client: Client,
  secretRef: SecretRef,
  values: Readonly<Record<string, string | null>>,
  options: Pick<Secret, "type"> & { readonly labels?: Readonly<Record<string, string>> } = {},
): Promise<Observed<Secret>> {
  const { type, labels } = options;
  const data = Object.fromEntries(
    Object.entries(values).map(([key, text]) => [key, text === null ? null : Buffer.from(text).toString("base64")]),
  );
  const labelMetadata = labels ? { labels: { ...labels } } : {};
  return retryOnConflict(async () => {
    try {
      return await client.patch(secretKind, secretRef, mergePatch, { metadata: labelMetadata, data });
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
    const initialData = Object.fromEntries(
      Object.entries(data).flatMap(([key, text]) => (text === null ? [] : [[key, text]])),
    );
    return client.create(secretKind, {
      metadata: { ...secretRef, ...labelMetadata },
      ...(type ? { type } : {}),
      data: initialData,
    });
  });
}

export function secretText(secret: Observed<Secret> | undefined, key: string): string | undefined {
  const text = secret?.data?.[key];
  return text === undefined ? undefined : Buffer.from(text, "base64").toString();
}
