import { type AnyObject, readAnyList, readList } from "../../client/rest/object.ts";
import { ComposeError } from "../../compose/compose_error.ts";
import { type LocalDirectories, type LocalFile, projectLabel } from "../../compose/context.ts";
import { objectName } from "../../compose/names.ts";
import { type Composed, composedObjects } from "../../compose/objects.ts";
import { type ProjectFiles, readProject, type Source } from "../../compose/project.ts";
import { DiskError } from "../../env/disk.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";

/** Options for the commands that support Compose files. */
export interface ComposeOptions {
  readonly profiles: readonly string[];
  /** The objects are not applied, so differences from Compose do not matter. */
  readonly isLenient?: boolean;
  /** Called with the project after it is read. */
  readonly onRead?: (composed: Composed) => void;
}

export async function readComposeObjects(
  cli: Cli,
  sources: readonly { readonly path: string; readonly text: string }[],
  { profiles, onRead, isLenient }: ComposeOptions,
): Promise<readonly AnyObject[]> {
  const { environment, workingDirectory } = cli.env;
  const whole = sources.map(
    ({ path, text }): Source => ({
      path:
        path === "STDIN" || path.includes("://")
          ? `${workingDirectory}/compose.yaml`
          : absolutePath(workingDirectory, path),
      text,
    }),
  );
  const files = projectFiles(cli);
  try {
    let project = await readProject(whole, { environment, profiles, files });
    const { name, formerName } = project;
    if (formerName !== undefined && (await isApplied(cli, formerName)) && !(await isApplied(cli, name))) {
      project = await readProject(whole, {
        environment: { ...environment, COMPOSE_PROJECT_NAME: formerName },
        profiles,
        files,
      });
      const note = `the project was applied as ${formerName} and keeps that name, although .env names it ${name}`;
      project = { ...project, notes: [note, ...project.notes] };
    }
    const composed = await composedObjects(project, { files, directories: localDirectories(cli) }, { isLenient });
    onRead?.(composed);
    return composed.objects;
  } catch (error) {
    if (error instanceof ComposeError) throw new UsageError(error.message);
    throw error;
  }
}

/** Whether the namespace has objects of the project. False if there is no cluster to ask. */
async function isApplied(cli: Cli, project: string): Promise<boolean> {
  const select = { labelSelector: `${projectLabel}=${objectName(project)}` };
  try {
    const { api, namespace } = await cli.session();
    const kinds = [deploymentKind, daemonSetKind, jobKind, persistentVolumeClaimKind];
    const lists = await Promise.all(kinds.map((kind) => readAnyList(api, kind, namespace, select)));
    return lists.some(({ items }) => items.length > 0);
  } catch {
    return false;
  }
}

export function projectFiles({ env }: Cli): ProjectFiles {
  return {
    readText: async (path) => {
      try {
        return new TextDecoder().decode(await env.disk.readFile(path));
      } catch (error) {
        if (error instanceof DiskError && (error.code === "ENOENT" || error.code === "EISDIR")) return undefined;
        throw error;
      }
    },
  };
}

/** The last applied configuration is also stored in an annotation, and annotations are limited to 256 KiB in total. */
const maxBytes = 150_000;
const maxFiles = 500;

export function localDirectories(cli: Cli): LocalDirectories {
  const { files } = cli.env;
  let here: Promise<string | undefined> | undefined;
  return {
    node: () => {
      here ??= localNodeName(cli);
      return here;
    },
    read: async (path) => {
      const kind = await files.kindOf(path);
      if (kind === undefined) return undefined;
      const found: LocalFile[] = [];
      let size = 0;
      for await (const entry of files.walk(path)) {
        if (entry.type !== "file") continue;
        size += entry.size;
        if (size > maxBytes || found.length >= maxFiles) return { kind, files: "large" };
        const chunks: Uint8Array[] = [];
        for await (const chunk of entry.read()) chunks.push(chunk);
        found.push({ path: entry.path, mode: entry.mode, bytes: Buffer.concat(chunks) });
      }
      return { kind, files: found };
    },
  };
}

/** The name of the node on this host. The file's bind mounts refer to this node's directories. */
export async function localNodeName(cli: Cli): Promise<string | undefined> {
  const { disk, machine } = cli.env;
  const dataDir = await cli.env.runningNode();
  if (dataDir === undefined) return undefined;
  const nodes = await cli.session().then(
    ({ api }) => readList(api, nodeKind, undefined).catch(() => []),
    () => [],
  );
  // Each start of a machine has an id of its own; nodes that share a machine have their names.
  const bootId = await disk.readFile("/proc/sys/kernel/random/boot_id").then(
    (bytes) => new TextDecoder().decode(bytes).trim(),
    () => "",
  );
  const same = nodes.filter(({ status }) => status.nodeInfo?.bootID === bootId);
  const names = (same.length > 0 ? same : nodes).map(({ metadata }) => metadata.name);
  if (names.length === 1) return names[0];
  const { hostName } = await machine.inspect({ dataDir, dockerHost: "unix:///var/run/docker.sock" });
  const nearest = hostName.toLowerCase().replaceAll("_", "-");
  if (names.length === 0 || names.includes(nearest)) return nearest;
  throw new UsageError(
    `the Compose file mounts directories of this host, but it is not clear which node this host is (${names.join(", ")}). Use named volumes instead, or apply the file from a host that is not a node`,
  );
}
