const listOf = (paths: readonly string[]) =>
  paths.slice(0, 3).join(", ") + (paths.length > 3 ? ` and ${paths.length - 3} more` : "");

export const strings = {
  title: "Saved data",
  show: "Show saved data",
  none: "No saved data is left.",
  describe: (service: string, stopped: string, paths: readonly string[], size: string) =>
    `${service}, stopped ${stopped}: ${listOf(paths)} (${size})`,
  incomplete: (why: string) => `Incomplete: ${why}.`,
  download: "Download",
  lostConnection: "The connection was lost. Try again.",
  restore: "Restore",
  noVolume: "No volume has the paths of these files. Add one in Settings, and restore them then.",
  restoreTitle: "Restore these files?",
  copies: (paths: readonly string[]) =>
    `This copies ${listOf(paths)} into the app's volumes. The services that write there stop meanwhile.`,
  replaces: (paths: readonly string[]) => `It replaces ${listOf(paths)}. The replaced files are saved.`,
  restored: "The files are restored.",
} as const;
