import { type KubeconfigOptions, kubeconfigMatches, kubeconfigYaml } from "../../api/credentials.ts";
import type { Env } from "../../env/env.ts";
import type { Config } from "../config/config.ts";

/** Records the mode in the file, so that it returns to 600 when the flag is removed. */
const modeComment = /^# --write-kubeconfig-mode \d+\n/m;

/**
 * Writes the admin kubeconfig, unless the existing file already matches. Rewriting the file would discard the user's
 * edits, and could fail if the disk is full.
 */
export async function writeKubeconfig(
  { disk, log }: Pick<Env, "disk" | "log">,
  {
    writeKubeconfig: path,
    writeKubeconfigMode: mode,
    dataDir,
  }: Pick<Config, "writeKubeconfig" | "writeKubeconfigMode" | "dataDir">,
  options: KubeconfigOptions,
): Promise<void> {
  const existing = (await disk.exists(path)) ? new TextDecoder().decode(await disk.readFile(path)) : "";
  const body = kubeconfigMatches(existing, options) ? existing.replace(modeComment, "") : kubeconfigYaml(options);
  const text = mode === undefined ? body : `# --write-kubeconfig-mode ${mode.toString(8)}\n${body}`;
  if (text !== existing) await disk.writeFileAtomic(path, new TextEncoder().encode(text), { mode: mode ?? 0o600 });
  if (((mode ?? 0) & 0o077) !== 0 && path.startsWith(`${dataDir}/`))
    log.warn("other users cannot enter the data directory; to share the kubeconfig, set --write-kubeconfig too", {
      path,
    });
}
