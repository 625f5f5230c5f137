/** The name of a JSON file in a restored data directory. It holds the backup's non-default network settings. */
export const restoredSettingsFile = "restored-settings.json";
