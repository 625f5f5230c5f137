/** Pauses the Git sources of a cluster that was restored for practice. See data/volumes/restore/DESIGN.md. */
import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { secretOfSource } from "./definition/source_secrets.ts";
import { encodeValue, listStoredSources } from "./definition/stored_source.ts";

/** Their `pausedBy`. It tells them from the sources that a user has paused, which stay paused. */
const pausedForPractice = "a restore for practice";

export const pauseForPractice = (client: Client): Promise<void> => changePauses(client, undefined, pausedForPractice);

export const resumeAfterPractice = (client: Client): Promise<void> =>
  changePauses(client, pausedForPractice, undefined);

function changePauses(client: Client, from: string | undefined, to: string | undefined): Promise<void> {
  return retryOnConflict(async () => {
    for (const { name, resourceVersion, revision, pausedBy } of await listStoredSources(client)) {
      if (pausedBy !== from) continue;
      const patch = { metadata: { resourceVersion }, data: { control: encodeValue({ revision, pausedBy: to }) } };
      await client.patch(secretKind, secretOfSource(name), "application/merge-patch+json", patch);
    }
  });
}
