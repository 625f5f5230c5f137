/** Adds a remote cluster to the user's kubeconfig, for `wherry connect`. */

import { parse } from "yaml";
import { accountIdOfOwnerToken } from "../../cluster/access/codes.ts";
import { isRecord } from "../../lib/record.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import type { OwnerLogin } from "../../wherry_api/access/owner_login.ts";
import type { Cli } from "../cli.ts";
import { caDataKey, type Kubeconfig, parseKubeconfig } from "../client/kubeconfig.ts";
import { UsageError } from "../errors.ts";
import { absolutePath, splitPathList } from "../path.ts";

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
  const text = (await env.disk.exists(path)) ? decodeFile(await env.disk.readFile(path)) : "{}";
  return { path, content: parseKubeconfig(path, parse(text)) };
}

/** The accounts of the owner's tokens in the kubeconfig. That of the user entry `name` comes first. */
export function ownerAccountIds({ users }: Kubeconfig, name: string): string[] {
  const ordered = [...users.filter((one) => one.name === name), ...users];
  return [...new Set(ordered.flatMap(({ user }) => accountIdOfOwnerToken(user?.token ?? "") ?? []))];
}

export interface Connection {
  /** The name of the context, cluster and user entries. */
  readonly name: string;
  /** The SSH login, such as USER@HOST. */
  readonly sshTarget: string;
  readonly server: string;
  /** The `tls-server-name`. */
  readonly serverName?: string | undefined;
  readonly caData: string;
  readonly login: OwnerLogin;
}

/** Adds or replaces a context. Other users of the same account get the new token too, because theirs has ended. */
export function withConnection(existing: Kubeconfig, connection: Connection): Kubeconfig {
  const { name, sshTarget, server, serverName, caData, login } = connection;
  const { token } = login;
  const withoutExisting = <T extends { readonly name: string }>(list: readonly T[]) =>
    list.filter((entry) => entry.name !== name);
  const existingContext = existing.contexts.find((entry) => entry.name === name)?.context;
  const context = {
    ...existingContext,
    cluster: name,
    user: name,
    extensions: [{ name: sshExtension, extension: { target: sshTarget } }],
  };
  const cluster = { server, [caDataKey]: caData, ...(serverName ? { "tls-server-name": serverName } : {}) };
  const otherUsers = withoutExisting(existing.users).map((entry) =>
    accountIdOfOwnerToken(entry.user?.token ?? "") === login.accountId
      ? { ...entry, user: { ...entry.user, token } }
      : entry,
  );
  return {
    ...existing,
    "current-context": name,
    contexts: [...withoutExisting(existing.contexts), { name, context }],
    clusters: [...withoutExisting(existing.clusters), { name, cluster }],
    users: [...otherUsers, { name, user: { token } }],
  };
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
