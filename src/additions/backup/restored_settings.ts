/** In a restored data directory: the backup's network settings that differ from the defaults, as a JSON object. */
export const restoredSettingsFile = "restored-settings.json";
