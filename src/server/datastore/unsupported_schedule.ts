/**
 * With an external etcd, Wherry takes no backups. New backup schedules are rejected, and an existing schedule is
 * reported as failing.
 */

import { type AdmissionPlugin, admissionForbidden } from "../../api/admission/admission.ts";
import type { Client } from "../../client/client.ts";
import { BackupState, publicSettingsOf, scheduleKey, scheduleObjectRef } from "../../data/backup/schedule.ts";
import { findBackupState, findSchedule, writeBackupState } from "../../data/volumes/backup/schedule_objects.ts";
import { sleepUntilNextTick } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { isRecord } from "../../lib/record.ts";

const reason =
  "scheduled backups do not run with an external etcd (--datastore-endpoint). Use etcdctl snapshot save for the objects, and another tool for the volumes";
const problem = `${reason}. To remove the schedule, run: wherry backup schedule --off`;
const pollMs = 60_000;

/**
 * An admission plugin that rejects two kinds of writes:
 * - Creating or changing the schedule in the backup schedule's Secret.
 * - Writing the backup state ConfigMap without its `problem` field, because backups would then appear healthy.
 *
 * Both objects can still be deleted.
 */
export const rejectBackupSchedules: AdmissionPlugin = {
  name: "BackupSchedule",
  validate(request) {
    const { kind, namespace, object, old } = request;
    if (
      object?.metadata.name !== scheduleObjectRef.name ||
      namespace !== scheduleObjectRef.namespace ||
      kind.group !== ""
    )
      return;
    const [data, oldData] = [object.data, old?.data].map((each) => (isRecord(each) ? each : {}));
    const isNewSchedule = kind.plural === "secrets" && data?.[scheduleKey] !== oldData?.[scheduleKey];
    const state = kind.plural === "configmaps" ? BackupState.safeParse(data).data : undefined;
    if (isNewSchedule || (state !== undefined && state.problem === undefined))
      throw admissionForbidden(request, reason);
  },
};

/**
 * Marks an existing backup schedule as failed, so that `wherry status`, `wherry doctor`, the alerts and the console
 * show the problem. Such a schedule can exist because versions before 0.2.1 accepted it. Runs on the leader until
 * `signal` is aborted.
 */
export async function reportUnsupportedSchedule(
  { client, clock, log }: Pick<Env, "clock" | "log"> & { readonly client: Client },
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      const schedule = await findSchedule(client);
      const state = schedule && (await findBackupState(client));
      if (schedule !== undefined && state?.problem !== problem) {
        await writeBackupState(client, {
          ...state,
          ...publicSettingsOf(schedule),
          due: schedule.configuredAt,
          problem,
        });
        log.error("the cluster is not backed up", { error: problem });
      }
    } catch (error) {
      log.warn("cannot check the backup schedule; retrying", { error: describeError(error) });
    }
    await sleepUntilNextTick(clock, pollMs, signal);
  }
}
