/** Keeps manual backups that start in the same second apart, because a backup's name has only that second. */

import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { type Clock, sleep, withinTime } from "../../../env/clock.ts";
import { leaseKind } from "../../../kinds/coordination/lease.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { backupName } from "../../backup/names.ts";

const leaseRef = { namespace: "kube-system", name: "wherry-manual-backup" };
const maxAttempts = 30;
const timeoutMs = 15_000;

/** Returns the time for the backup's name. A cluster that cannot be written is backed up without a reservation. */
export async function reserveBackupTime(client: Client, clock: Clock): Promise<number> {
  const reserve = async () => {
    const lease = await client.get(leaseKind, leaseRef).catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
    });
    if (lease?.spec?.holderIdentity === backupName(clock.now())) await sleep(clock, 1000);
    const nowMs = clock.now();
    const spec = { holderIdentity: backupName(nowMs) };
    if (lease)
      await client.update(leaseKind, {
        metadata: { ...leaseRef, resourceVersion: lease.metadata.resourceVersion },
        spec,
      });
    else await client.create(leaseKind, { metadata: leaseRef, spec });
    return nowMs;
  };
  const reserved = retryOnConflict(reserve, maxAttempts).catch(() => undefined);
  return (await withinTime(clock, timeoutMs, reserved)) ?? clock.now();
}
