import { goYaml } from "../../lib/yaml/go_yaml.ts";
import type { Cli } from "../cli.ts";
import { type Kubeconfig, parseKubeconfig } from "../client/kubeconfig.ts";
import { readKubeconfig } from "../client/session.ts";

export interface LoadedKubeconfig {
  readonly path: string;
  readonly file: Kubeconfig;
  /** Reads a file that the kubeconfig refers to. */
  readText(path: string): Promise<string>;
}

export type NamedContext = Kubeconfig["contexts"][number];

/** Reads and validates the active kubeconfig. */
export async function openKubeconfig(cli: Cli): Promise<LoadedKubeconfig> {
  const { path, content, readText } = await readKubeconfig(cli.env, cli.flags);
  return { path, file: parseKubeconfig(path, content), readText };
}

/** Applies `changes` to the kubeconfig and saves it, with its lists sorted as kubectl does. */
export async function saveKubeconfig(
  cli: Cli,
  { path, file }: Pick<LoadedKubeconfig, "path" | "file">,
  changes: Partial<Kubeconfig>,
): Promise<void> {
  const updated = normalizeKubeconfig({ ...file, ...changes });
  await cli.env.disk.writeFileAtomic(path, new TextEncoder().encode(goYaml(updated)), { mode: 0o600 });
}

/** Sets apiVersion and kind, drops `preferences`, and sorts the lists by name. */
export function normalizeKubeconfig({ preferences: _, ...file }: Kubeconfig): Kubeconfig {
  const byName = (a: { readonly name: string }, b: { readonly name: string }) =>
    a.name === b.name ? 0 : a.name < b.name ? -1 : 1;
  return {
    ...file,
    apiVersion: "v1",
    kind: "Config",
    contexts: file.contexts.toSorted(byName),
    clusters: file.clusters.toSorted(byName),
    users: file.users.toSorted(byName),
  };
}
