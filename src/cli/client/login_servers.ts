/**
 * Lets a login outlive one server or one address. The kubeconfig keeps every server's name and address in an extension
 * of the cluster's entry, and each command brings that list up to date.
 */
import { z } from "zod";
import { abortAfter, sleep } from "../../env/clock.ts";
import { readBodyText } from "../../env/http.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import { goYaml } from "../../lib/yaml/go_yaml.ts";
import { accountTokenPrefix, ownerTokenPrefix } from "../../wherry_api/access/names.ts";
import { ServerAddresses, serverAddressesPath } from "../../wherry_api/cluster/server_addresses.ts";
import type { CliEnv } from "../cli.ts";
import {
  type ClusterAccess,
  type Kubeconfig,
  type KubeconfigSource,
  parseKubeconfig,
  resolveClusterAccess,
} from "./kubeconfig.ts";

type Effects = Pick<CliEnv, "clock" | "disk" | "httpClient">;
type Cluster = Kubeconfig["clusters"][number]["cluster"];

const extensionName = "wherry.io/servers";
/** `first` is the URL of the login itself, which the servers may not know, such as a forwarded port. */
const KnownServers = z.object({ first: z.string(), urls: z.array(z.string()) });
type KnownServers = z.infer<typeof KnownServers>;
const Extensions = z.array(z.looseObject({ name: z.string(), extension: z.unknown() })).catch([]);

/** How long the saved server may take before the others are asked too. */
const headStartMs = 1000;
const searchTimeoutMs = 10_000;
const maxAnswerBytes = 16 * 1024;
/** Every server's certificate has this name, whereas it may lack the name or the address that reaches it. */
const commonServerName = "kubernetes";

interface Answer {
  readonly access: ClusterAccess;
  /** Undefined if the server gave no list, such as to a revoked login. */
  readonly urls: readonly string[] | undefined;
}

/** As `resolveClusterAccess`, but a login gets a server that answers. If none does, it gets the saved one. */
export async function resolveReachableAccess(
  env: Effects,
  source: KubeconfigSource,
  warn: (text: string) => void,
): Promise<ClusterAccess> {
  const saved = await resolveClusterAccess(source);
  const { overrides } = source;
  const isLogin = [accountTokenPrefix, ownerTokenPrefix].some((prefix) => saved.token?.startsWith(prefix));
  if (!isLogin || overrides.server !== undefined || saved.tls.caPem === undefined || saved.tls.insecureSkipVerify)
    return saved;
  const file = parseKubeconfig(source.path, source.content);
  const contextName = overrides.context ?? file["current-context"];
  const clusterName = overrides.cluster ?? file.contexts.find(({ name }) => name === contextName)?.context.cluster;
  const cluster = file.clusters.find(({ name }) => name === clusterName)?.cluster;
  const known = knownServersOf(cluster) ?? { first: saved.server, urls: [] };

  const answer = await findServer(env, saved, [known.first, ...known.urls]);
  if (answer === undefined) return saved;
  const { access, urls = known.urls } = answer;
  const hasMoved = access !== saved;
  if (access.server !== saved.server) warn(`${saved.server} does not answer, so this login now uses ${access.server}`);
  if (hasMoved || urls.join() !== known.urls.join()) {
    const edit = (one: Cluster) => withServers(one, hasMoved ? access : undefined, { ...known, urls: [...urls] });
    // A kubeconfig that cannot be written still works, and the next command searches again.
    await editCluster(env, source.path, clusterName, saved.server, edit).catch(() => undefined);
  }
  return access;
}

function knownServersOf(cluster: Cluster | undefined): KnownServers | undefined {
  const entry = Extensions.parse(cluster?.extensions).find(({ name }) => name === extensionName);
  return KnownServers.safeParse(entry?.extension).data;
}

function withServers(cluster: Cluster, moved: ClusterAccess | undefined, known: KnownServers): Cluster {
  const others = Extensions.parse(cluster.extensions).filter(({ name }) => name !== extensionName);
  return {
    ...cluster,
    ...(moved && { server: moved.server, "tls-server-name": commonServerName }),
    extensions: [...others, { name: extensionName, extension: known }],
  };
}

/** The token goes only to a server with a certificate from the cluster's CA. */
async function findServer(
  { clock, httpClient }: Effects,
  saved: ClusterAccess,
  urls: readonly string[],
): Promise<Answer | undefined> {
  const timeout = abortAfter(clock, searchTimeoutMs);
  const found = new AbortController();
  const signal = AbortSignal.any([timeout.signal, found.signal]);
  const ask = async (access: ClusterAccess): Promise<Answer> => {
    signal.throwIfAborted();
    const headers = { authorization: `Bearer ${access.token}` };
    const response = await httpClient.fetch(access.server + serverAddressesPath, { headers, tls: access.tls, signal });
    const text = await readBodyText(response.body, maxAnswerBytes);
    // Another address may belong to a restored copy of the cluster, so it counts only if it accepts the login.
    if (access === saved ? response.status >= 500 : !response.ok) throw new Error(`HTTP status ${response.status}`);
    return { access, urls: tryParseJsonAs(ServerAddresses, text)?.addresses.map((address) => `https://${address}`) };
  };
  const first = ask(saved);
  const headStart = Promise.race([first.catch(() => undefined), sleep(clock, headStartMs, signal)]);
  const others = [...new Set([saved.server, ...urls])]
    // The saved address may still reach a server whose certificate no longer names it.
    .filter((server) => server !== saved.server || saved.tls.serverName !== commonServerName)
    .filter((server) => server.startsWith("https://"))
    .map(async (server) => {
      if ((await headStart) !== undefined) return first;
      return ask({ ...saved, server, tls: { ...saved.tls, serverName: commonServerName } });
    });
  try {
    return await Promise.any([first, ...others]);
  } catch {
    // The command's own request reports why the saved server cannot be reached.
    return undefined;
  } finally {
    found.abort();
    timeout.cancel();
  }
}

/** Reads the file again, and changes nothing if another command has pointed the entry elsewhere meanwhile. */
async function editCluster(
  { disk }: Effects,
  path: string,
  name: string | undefined,
  server: string,
  edit: (cluster: Cluster) => Cluster,
): Promise<void> {
  const { parse } = await import("yaml");
  const file = parseKubeconfig(path, parse(decodeFile(await disk.readFile(path))));
  const clusters = file.clusters.map((entry) =>
    entry.name === name && entry.cluster.server.replace(/\/+$/, "") === server
      ? { ...entry, cluster: edit(entry.cluster) }
      : entry,
  );
  await disk.writeFileAtomic(path, new TextEncoder().encode(goYaml({ ...file, clusters })), { mode: 0o600 });
}
