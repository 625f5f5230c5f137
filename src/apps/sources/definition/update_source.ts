/** Changes the Secret that stores a Git source, without overwriting a concurrent change. */

import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { secretOfSource } from "./source_secrets.ts";
import { parseStoredSource, type StoredSource } from "./stored_source.ts";

const maxAttempts = 10;

/**
 * Reads the source, and writes the Secret keys that `computeChanges` returns. A null value removes its key. If the
 * Secret changes between the read and the write (for example, because the leader writes a status), this function starts
 * again.
 */
export async function updateSource(
  client: Client,
  read: () => Promise<StoredSource>,
  computeChanges: (current: StoredSource) => Readonly<Record<string, string | null>>,
): Promise<StoredSource> {
  return retryOnConflict(async () => {
    const current = await read();
    const data = computeChanges(current);
    if (Object.keys(data).length === 0) return current;
    const patch = { metadata: { resourceVersion: current.resourceVersion }, data };
    const secret = await client.patch(secretKind, secretOfSource(current.name), "application/merge-patch+json", patch);
    return parseStoredSource(secret) ?? current;
  }, maxAttempts);
}
