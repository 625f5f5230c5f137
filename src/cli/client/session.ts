import { findLocalNode, type LocalHost } from "../../cluster/installation/local_node.ts";
import { nodeService, witnessService } from "../../cluster/installation/service.ts";
import { DiskError } from "../../env/disk.ts";
import { describeError } from "../../env/log.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import { yamlErrorMessage } from "../../lib/yaml/error_message.ts";
import { accountTokenPrefix } from "../../wherry_api/access/names.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import type { CliEnv, GlobalFlags, Session } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath, directoryOf, splitPathList } from "../path.ts";
import { httpConnection } from "./http_connection.ts";
import { type ClusterAccess, type KubeconfigSource, parseKubeconfig } from "./kubeconfig.ts";
import { resolveReachableAccess } from "./login_servers.ts";
import { withVersionCheck } from "./server_version.ts";
import { waitForStartingService } from "./starting_service.ts";

/**
 * Finds the kubeconfig. Tries --kubeconfig, then the first existing file in KUBECONFIG, then the local node's
 * kubeconfig, then ~/.kube/config. That file comes before the node's if `wherry login` has set its current context.
 */
async function findKubeconfig(env: CliEnv, flags: GlobalFlags): Promise<string> {
  if (flags.kubeconfig !== undefined) {
    const path = absolutePath(env.workingDirectory, flags.kubeconfig);
    if (await env.disk.exists(path)) return path;
    throw new UsageError(`no kubeconfig at ${path} (set by --kubeconfig)`);
  }
  const pathsFromEnvironment = splitPathList(env.workingDirectory, env.environment.KUBECONFIG);
  const home = env.environment.HOME;
  const userPath = `${home}/.kube/config`;
  if (pathsFromEnvironment.length === 0 && home !== undefined && (await hasCurrentLogin(env, userPath)))
    return userPath;
  const candidates =
    pathsFromEnvironment.length > 0
      ? pathsFromEnvironment.map((path) => absolutePath(env.workingDirectory, path))
      : [...(env.isClient ? [] : await nodeKubeconfigPaths(env)), ...(home === undefined ? [] : [userPath])];
  for (const path of candidates) if (await env.disk.exists(path)) return path;
  for (const path of candidates)
    if (await env.disk.exists(`${directoryOf(path)}/${agentStateFile}`))
      throw new UsageError(
        'this host is an agent, which has no kubeconfig: run the command on a server, or use "wherry connect" or --kubeconfig',
      );
  if (!env.isClient && pathsFromEnvironment.length === 0 && (await env.disk.exists(witnessService.pointerFile)))
    throw new UsageError(
      `this host is a witness, which has no kubeconfig: run the command on a server. To check the witness, run "systemctl status ${witnessService.unit}"`,
    );
  // CI systems pass a secret that was never stored as an empty variable.
  if (env.environment.WHERRY_ACCESS?.trim() === "")
    throw new UsageError('WHERRY_ACCESS is empty: set it to the secret that "wherry invite --ci" prints');
  if (env.isClient)
    throw new UsageError(
      `not logged in: there is no kubeconfig at ${candidates.join(" or ")}. Run "wherry login LINK" with the link of an invitation. To install a server or log in as its owner, run "wherry setup USER@HOST"`,
    );
  throw new UsageError(
    `no kubeconfig at ${candidates.join(" or ")}: start a node with "wherry up", or specify a file with --kubeconfig or KUBECONFIG (a node started with --data-dir DIR writes DIR/kubeconfig.yaml)`,
  );
}

async function hasCurrentLogin({ disk }: CliEnv, path: string): Promise<boolean> {
  try {
    const text = decodeFile(await disk.readFile(path));
    if (!text.includes(accountTokenPrefix)) return false;
    const file = parseKubeconfig(path, (await import("yaml")).parse(text));
    const user = file.contexts.find(({ name }) => name === file["current-context"])?.context.user;
    return file.users.find(({ name }) => name === user)?.user?.token?.startsWith(accountTokenPrefix) === true;
  } catch {
    // If the file is needed, reading it again reports the problem.
    return false;
  }
}

/** Returns the paths to which a node on this host may have written its kubeconfig, most likely first. */
export async function nodeKubeconfigPaths(env: LocalHost): Promise<string[]> {
  const { WHERRY_WRITE_KUBECONFIG: writePath, WHERRY_DATA_DIR: customDataDir } = env.environment;
  const { dataDir, settings } = await findLocalNode(writePath ? { disk: env.disk, environment: env.environment } : env);
  const paths = [writePath, settings["write-kubeconfig"], `${dataDir}/kubeconfig.yaml`];
  if (!customDataDir) paths.push(`${nodeService.defaultDataDir}/kubeconfig.yaml`);
  return [...new Set(paths.flatMap((path) => path || []))];
}

/** Reads the active kubeconfig and parses its YAML, without validating it. */
export async function readKubeconfig(env: CliEnv, flags: GlobalFlags): Promise<Omit<KubeconfigSource, "overrides">> {
  const path = await findKubeconfig(env, flags);
  const readText = async (name: string): Promise<string> => {
    const file = absolutePath(directoryOf(path), name);
    try {
      return decodeFile(await env.disk.readFile(file));
    } catch (cause) {
      if (cause instanceof DiskError) throw new UsageError(`the kubeconfig ${file} cannot be read: ${cause.code}`);
      throw cause;
    }
  };
  const { parse } = await import("yaml");
  const text = await readText(path);
  try {
    const content: unknown = parse(text);
    return { path, content, readText };
  } catch (cause) {
    throw new UsageError(`the kubeconfig ${path} is not YAML: ${yamlErrorMessage(describeError(cause))}`);
  }
}

/** Saves every server's name and address with the login that the flags select. */
export async function saveServerAddresses(env: CliEnv, flags: GlobalFlags): Promise<void> {
  if (jobSecretOf(env, flags) !== undefined) return;
  await resolveReachableAccess(env, { ...(await readKubeconfig(env, flags)), overrides: flags }, () => undefined);
}

/** The secret in WHERRY_ACCESS, unless a flag selects a kubeconfig's credentials instead. */
export function jobSecretOf(env: CliEnv, { kubeconfig, context, cluster, user }: GlobalFlags): string | undefined {
  return (kubeconfig ?? context ?? cluster ?? user) === undefined
    ? env.environment.WHERRY_ACCESS?.trim() || undefined
    : undefined;
}

export async function openSession(env: CliEnv, flags: GlobalFlags, warn: (text: string) => void): Promise<Session> {
  const secret = jobSecretOf(env, flags);
  if (secret !== undefined) {
    const { openJobSession } = await import("./job_session.ts");
    return openJobSession(env, flags, secret, (access) => connectionTo(access, env, flags, warn));
  }
  if (flags.kubeconfig === undefined && flags.server === undefined && !env.environment.KUBECONFIG) {
    await waitForStartingService(env, async () => {
      for (const kubeconfig of await nodeKubeconfigPaths(env))
        if (await env.disk.exists(kubeconfig))
          return (await connect(env, { kubeconfig, requestTimeoutMs: 3000 }, () => {})).api;
      return undefined;
    });
    if (await env.isServiceWaitingForNetwork?.())
      warn(
        'wherry.service is waiting for the network, and starts once this host has its address. Check "ip -4 address"',
      );
  }
  return connect(env, flags, warn);
}

async function connect(env: CliEnv, flags: GlobalFlags, warn: (text: string) => void): Promise<Session> {
  const access = await resolveReachableAccess(env, { ...(await readKubeconfig(env, flags)), overrides: flags }, warn);
  return {
    api: connectionTo(access, env, flags, warn),
    namespace: flags.namespace ?? access.namespace ?? "default",
    isInvited: access.token?.startsWith(accountTokenPrefix),
  };
}

function connectionTo(access: ClusterAccess, env: CliEnv, flags: GlobalFlags, warn: (text: string) => void) {
  return httpConnection({
    access: flags.insecureSkipTlsVerify ? { ...access, tls: { ...access.tls, insecureSkipVerify: true } } : access,
    httpClient: withVersionCheck(env, access.server, warn),
    webSocketClient: env.webSocketClient,
    httpRelay: env.httpRelay,
    userAgent: `wherry/${env.version}`,
    as: flags.as,
    clock: env.clock,
    requestTimeoutMs: flags.requestTimeoutMs ?? 0,
    warn,
  });
}
