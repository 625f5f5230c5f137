/** Appends the output of an apply to the log of the source's last build, which commands and the console follow. */

import { rfc3339 } from "../../../env/clock.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";
import type { BundlePlan } from "../../check/preview.ts";
import type { DeployEvent } from "../../model/api/context.ts";
import { finishLog, withoutBuild } from "../definition/build_log.ts";
import { shortCommit } from "../definition/source_text.ts";
import type { StoredSource } from "../definition/stored_source.ts";
import type { Commit } from "../git/git.ts";
import type { SyncState } from "./sync_state.ts";

export interface ApplyLog {
  report(event: DeployEvent): void;
  /** Logs that the apply has failed, and throws `cause`, which the status reports. */
  fail(cause: unknown): never;
  /** Waits for the writes that `report` has started. */
  flush(): Promise<void>;
  /** Flushes, and tells those who follow the log that it has ended. */
  finish(): Promise<void>;
}

export function appendToSourceLog(state: SyncState, text: string, isRunning = false): void {
  const log = state.builds.log ?? { build: withoutBuild, start: 0, text: "", isRunning };
  state.builds = { ...state.builds, log: { ...finishLog(log, text), isRunning } };
}

/**
 * Logs rehearsals, release commands and first crashes. A database's upgrade stops the app for minutes, so its steps
 * are logged too. A step is stored at once, and a command's output with the next step or status.
 */
export function applyLog(
  state: SyncState,
  source: StoredSource,
  commit: Commit,
  { plan, preview }: BundlePlan,
): ApplyLog {
  const isUpgrade = Boolean(plan.upgrades?.length);
  const masker = SecretMasker.forLogs(Object.values(state.valuesToMask(source).variables));
  // The steps of an upgrade announce the release command themselves.
  let heading = isUpgrade ? "" : `running the release command of ${shortCommit(commit)}\n`;
  let hasLines = false;
  let stored = Promise.resolve();
  const append = (text: string, isRunning: boolean) => appendToSourceLog(state, text, isRunning);
  return {
    report(event) {
      // The status has the plan's notes.
      if (event.type === "object" || preview.codedNotes?.some((note) => equalJson(note, event))) return;
      const { isOutput, isRehearsal, isEvidence } = event.type === "progress" ? event : {};
      if (!(isOutput || isRehearsal || isEvidence || isUpgrade)) return;
      if (!hasLines) append(`deploying ${shortCommit(commit)} at ${rfc3339(state.context.clock.now())}\n`, true);
      hasLines = true;
      append(`${isOutput ? heading : ""}${masker.mask(event.text)}\n`, true);
      if (isOutput) heading = "";
      // If a write fails, the next one stores its lines.
      else stored = stored.then(() => state.storeBuilds(source)).catch(() => undefined);
    },
    fail(cause) {
      if (hasLines) append(`the deploy of ${shortCommit(commit)} has failed\n`, true);
      throw cause;
    },
    flush: () => stored,
    finish() {
      if (hasLines) append("", false);
      return stored;
    },
  };
}
