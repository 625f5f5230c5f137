/**
 * Updates a node's installation record, the file that stores the role, executable and settings of its last start. See
 * installation/DESIGN.md.
 */

import {
  type InstallationRecord,
  readInstallationRecord,
  updateInstallationRecord,
} from "../../cluster/installation/record.ts";
import type { Settings } from "../../cluster/installation/service.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";

/** Whether a setting must not be saved, because it is secret or applies to one start only. */
export const isTransientSetting = (name: string) =>
  ["token", "server", "recover"].includes(name) || name.startsWith("restore");

/** These settings keep their value if they are omitted later. */
const keptSettings = ["data-dir", "node-name", "name"];

export interface StartInfo extends Pick<InstallationRecord, "role" | "executable" | "version"> {
  readonly dataDir: string;
  readonly settings: Settings;
}

/**
 * Saves this start in the installation record, and warns about settings that were set at the previous start but are
 * missing now. Never throws, because a node with a full disk must still start.
 */
export async function recordStart({ dataDir, ...start }: StartInfo, { disk, log }: Pick<Env, "disk" | "log">) {
  // An upgrade first tests the new version from a temporary path. Do not record that path as the node's executable.
  if (start.executable?.endsWith("/upgrade/next/wherry") === true) return;
  const settings = Object.fromEntries(Object.entries(start.settings).filter(([name]) => !isTransientSetting(name)));
  const previousRecord = await readInstallationRecord(disk, dataDir).catch(() => undefined);
  for (const [name, value] of Object.entries(previousRecord?.settings ?? {}))
    if (!(name in settings) && !keptSettings.includes(name))
      log.warn(`--${name} was set at the previous start, but is not set now, so its default applies`, {
        previous: value.replace(/\/\/[^/@]*@/g, "//...@"),
      });
  await updateInstallationRecord(disk, dataDir, (record) => ({ ...record, ...start, settings })).catch(
    (error: unknown) => log.warn("cannot update the installation record", { error: describeError(error) }),
  );
}
