/** The command that undoes one deploy with its data. */

import { type AppRef, appCommand } from "../../../health/diagnosis/command_text.ts";

/** Returns the time with which a backup's name begins, in RFC 3339 format. */
export const backupTimeOf = (backup: string): string =>
  backup.replace(/^wherry-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z.*/, "$1-$2-$3T$4:$5:$6Z");

/** It names the deploy by the time of its backup, because a deploy gets its number only after that backup. */
export const undoCommandOf = (app: AppRef, backup: string): string =>
  appCommand("rollback", app, "--with-data", "--undo", backupTimeOf(backup));
