/** Appends the output of an apply to the log of the source's last build, which commands and the console follow. */
import { SecretMasker } from "../../../lib/secret_masker.ts";
import type { DeployEvent } from "../../deploy/context.ts";
import type { BundlePlan } from "../../deploy/preview.ts";
import { finishLog, withoutBuild } from "../builds/build_log.ts";
import type { Commit } from "../git/git.ts";
import { shortCommit } from "../source_text.ts";
import type { StoredSource } from "../stored_source.ts";
import type { SyncState } from "./sync_state.ts";

export interface ApplyLog {
  report(event: DeployEvent): void;
  /** Waits for the writes that `report` has started. */
  flush(): Promise<void>;
}

/**
 * Logs rehearsals and release commands, which are stored with the next status. A database's upgrade stops the app for
 * minutes, so each of its steps is logged too, and stored at once.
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
  let stored = Promise.resolve();
  return {
    report(event) {
      // The status has the plan's notes.
      if (event.type === "object" || preview.notes.includes(event.text)) return;
      if (!(event.isOutput || event.isRehearsal || isUpgrade)) return;
      const log = state.builds.log ?? { build: withoutBuild, start: 0, text: "", isRunning: false };
      const text = `${event.isOutput ? heading : ""}${masker.mask(event.text)}\n`;
      state.builds = { ...state.builds, log: finishLog(log, text) };
      if (event.isOutput) heading = "";
      // If a write fails, the next one stores its lines.
      else if (isUpgrade) stored = stored.then(() => state.store(source)).catch(() => undefined);
    },
    flush: () => stored,
  };
}
