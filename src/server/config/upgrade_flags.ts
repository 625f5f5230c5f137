/** The upgrade settings that `wherry up` and `wherry witness` share. */
import { z } from "zod";
import type { Setting } from "./settings.ts";

export const disableUpgradeSetting: Setting = {
  name: "disable-upgrade",
  value: "",
  help: 'Do not let "wherry upgrade" replace the executable on this host',
  default: "false",
};

export const upgradeFlagShapes = {
  "disable-upgrade": z
    .union([z.boolean(), z.enum(["true", "false"]).transform((text) => text === "true")], "must be true or false")
    .default(false),
};

interface UpgradeSettings {
  readonly disableUpgrade?: boolean | undefined;
  readonly recover?: string | undefined;
}

/** Returns the reason why a process with these settings must not be upgraded, or undefined if an upgrade is allowed. */
export function upgradeBlockedReason(
  { disableUpgrade, recover }: UpgradeSettings,
  isCompiled: boolean,
): string | undefined {
  if (disableUpgrade === true)
    return "upgrades are turned off on this node (--disable-upgrade, which the container image sets); upgrade it manually";
  if (!isCompiled) return "this node runs from source; update the sources there, and restart Wherry";
  // An upgrade restarts the process with the same flags, so it would run the recovery again.
  if (recover !== undefined) return "this node was started with --recover; restart it without that flag first";
  return undefined;
}
