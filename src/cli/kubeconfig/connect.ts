/** Adds a remote cluster to the user's kubeconfig, for `wherry connect`. */

import { parse } from "yaml";
import { isRecord } from "../../lib/record.ts";
import { decodeWithBom } from "../../lib/windows/text.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath, splitPathList } from "../path.ts";
import { type Kubeconfig, parseKubeconfig } from "./parse.ts";

/**
 * The name of the kubeconfig context extension that stores the SSH login for the cluster's servers. Clients such as
 * kubectl preserve it when they rewrite the file.
 */
const sshExtension = "wherry.io/ssh";

export interface UserKubeconfig {
  readonly path: string;
  readonly content: Kubeconfig;
}

/** Reads the user's kubeconfig, never the local node's. A missing file is treated as empty. */
export async function readUserKubeconfig({ env, flags }: Cli): Promise<UserKubeconfig> {
  const { KUBECONFIG, HOME } = env.environment;
  const explicitPath = flags.kubeconfig ?? splitPathList(env.workingDirectory, KUBECONFIG)[0];
  if (explicitPath === undefined && !HOME)
    throw new UsageError("cannot locate the kubeconfig because HOME is not set: use --kubeconfig FILE");
  const path = absolutePath(env.workingDirectory, explicitPath ?? `${HOME}/.kube/config`);
  const text = (await env.disk.exists(path)) ? decodeWithBom(await env.disk.readFile(path)) : "{}";
  return { path, content: parseKubeconfig(path, parse(text)) };
}

export interface MergeOptions {
  /** The name of the new context, cluster and user entries. */
  readonly name: string;
  /** The SSH login, such as USER@HOST. */
  readonly sshTarget: string;
  /** The path of the user's kubeconfig. */
  readonly path: string;
  /** The host for the server URL. Defaults to the address at which the server accepted the SSH connection. */
  readonly host?: string | undefined;
  /** The port for the server URL. Defaults to the port in the server's kubeconfig. */
  readonly port?: string | undefined;
  /** The `tls-server-name`. */
  readonly serverName?: string | undefined;
}

/**
 * Adds a context to the kubeconfig. The first line of `sshOutput` has the addresses of the SSH connection. The rest is
 * the server's kubeconfig, which points to 127.0.0.1. Throws UsageError if `name` already belongs to another cluster.
 */
export function mergeRemoteKubeconfig(
  existing: Kubeconfig,
  sshOutput: string,
  { name, sshTarget, path, host, port, serverName }: MergeOptions,
): { readonly file: Kubeconfig; readonly server: string } {
  const firstLineEnd = sshOutput.indexOf("\n");
  const address = sshOutput.slice(0, firstLineEnd).split(" ")[2];
  const remote = parseKubeconfig(`from ${sshTarget}`, parse(sshOutput.slice(firstLineEnd + 1)));
  const [cluster, user] = [remote.clusters[0], remote.users[0]];
  if (address === undefined || cluster === undefined || user === undefined)
    throw new Error(`${sshTarget} returned no kubeconfig: check that "wherry up" is running there`);
  const url = new URL(cluster.cluster.server);
  const hostname = host ?? address;
  url.hostname = hostname.includes(":") ? `[${hostname}]` : hostname;
  if (port) url.port = port;
  const server = url.href.replace(/\/$/, "");
  const caDataKey = "certificate-authority-data";
  const existingCluster = existing.clusters.find((entry) => entry.name === name)?.cluster;
  if (existingCluster !== undefined && existingCluster[caDataKey] !== cluster.cluster[caDataKey])
    throw new UsageError(`${path} already has a different cluster named "${name}": choose another name with --name`);
  const withoutExisting = <T extends { readonly name: string }>(list: readonly T[]) =>
    list.filter((entry) => entry.name !== name);
  const existingContext = existing.contexts.find((entry) => entry.name === name)?.context;
  const context = {
    ...existingContext,
    cluster: name,
    user: name,
    extensions: [{ name: sshExtension, extension: { target: sshTarget } }],
  };
  const file: Kubeconfig = {
    ...existing,
    "current-context": name,
    contexts: [...withoutExisting(existing.contexts), { name, context }],
    clusters: [
      ...withoutExisting(existing.clusters),
      { name, cluster: { ...cluster.cluster, server, ...(serverName ? { "tls-server-name": serverName } : {}) } },
    ],
    users: [...withoutExisting(existing.users), { name, user: user.user }],
  };
  return { file, server };
}

/** The SSH login of the current context. Undefined if `wherry connect` did not create the context. */
export async function savedSshTarget(cli: Cli): Promise<string | undefined> {
  const { content } = await readUserKubeconfig(cli);
  const name = cli.flags.context ?? content["current-context"];
  const extensions = content.contexts.find((entry) => entry.name === name)?.context.extensions;
  if (!Array.isArray(extensions)) return undefined;
  const extension: unknown = extensions.find((entry: unknown) => isRecord(entry) && entry.name === sshExtension);
  const target = isRecord(extension) && isRecord(extension.extension) ? extension.extension.target : undefined;
  return typeof target === "string" ? target : undefined;
}
