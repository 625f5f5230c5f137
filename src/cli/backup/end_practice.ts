import { resumeAfterPractice } from "../../apps/sources/practice_pause.ts";
import { endQuarantine, isInPractice } from "../../data/volumes/restore/quarantine.ts";
import type { Cli } from "../cli.ts";
import { clientOf } from "./schedule.ts";

/** Ends the quarantine of a cluster that was restored for practice, and returns whether it had one. Safe to repeat. */
export async function endPractice(cli: Cli): Promise<boolean> {
  const client = clientOf((await cli.session()).api);
  if (!(await isInPractice(client))) return false;
  await resumeAfterPractice(client);
  await endQuarantine(client, "practice");
  await cli.print("This cluster's apps can now reach outside services, and its CronJobs, Git sources and alerts run");
  return true;
}
