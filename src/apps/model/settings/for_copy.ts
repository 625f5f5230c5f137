/** The saved settings that a namespace's copy starts with. Pure. */
import { appKindOf, mergeSettings, type SavedSettings, type SettingsChange } from "./schema.ts";

const isWritableBindMount = (source: string) => /^[./]/.test(source) && !source.endsWith(":ro");

/** Removes the domains, the settings that need one, schedules and writable bind mounts: they are the original's. */
export function settingsForCopy(saved: SavedSettings): SavedSettings {
  const { variables, ignoresDotEnv, files, isDockerfileApp, detected, directories } = saved;
  const bindMounts = Object.entries(saved.volumes ?? {}).filter(([, source]) => isWritableBindMount(source));
  const volumes = Object.fromEntries(bindMounts.map(([path]) => [path, null]));
  const removal: SettingsChange = { host: null, redirects: null, schedules: null, volumes };
  const settings = mergeSettings(saved, removal, appKindOf(saved));
  return { ...settings, variables, ignoresDotEnv, files, isDockerfileApp, detected, directories };
}
