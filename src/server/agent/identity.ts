/**
 * Joins an agent to a cluster, and stores the agent's identity in its data directory. The identity consists of a
 * private key and a "grant": the certificates and cluster settings that the server returns for the join.
 */

import { z } from "zod";
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { HostRoute } from "../../env/host_inspector.ts";
import type { ClientTls } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { caHash, parseJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";
import { saveClusterUid } from "../datastore/cluster_uid.ts";
import { fetchCa, requestJoin } from "../members/join.ts";
import { checkTokenAfterJoin } from "../members/token_flag.ts";
import type { ServerEnv } from "../server_env.ts";
import { AgentJoinResponse, AgentSettings, agentPaths } from "../tunnel/agent_protocol.ts";
import { agentStatePath, assertNotServerOrWitnessDirectory } from "./agent_files.ts";

type IdentityEnv = Pick<Env, "disk" | "pki" | "clock" | "log" | "httpClient">;

const AgentState = z.object({ version: z.literal(1), nodeName: z.string(), settings: AgentSettings });
/**
 * An agent that runs with ingress disabled loses its permission to serve Ingresses. If ingress is enabled later, the
 * agent joins again to regain the permission. If that takes longer than this timeout, the agent starts without it.
 */
const ingressRejoinTimeoutMs = 10_000;
const probeTimeoutMs = 3000;
/** Keeps the join request of a host with a large routing table below the size limit. */
const maxRoutes = 1000;

export const wantsIngress = ({ disable }: Config) => !disable.includes("ingress") && !disable.includes("proxy");

export class AgentIdentity {
  readonly #config: Config;
  readonly #env: IdentityEnv;
  #tls: Required<Pick<ClientTls, "caPem" | "certificatePem" | "privateKeyPem">>;
  #settings: AgentSettings;

  private constructor(
    config: Config,
    env: IdentityEnv,
    privateKeyPem: string,
    { settings, ...pems }: AgentJoinResponse,
  ) {
    this.#config = config;
    this.#env = env;
    this.#tls = { ...pems, privateKeyPem };
    this.#settings = settings;
  }

  /**
   * Loads the identity, and first joins the cluster if the agent has not joined yet. Throws ConfigError or JoinError.
   */
  static async open(
    config: Config,
    env: IdentityEnv & Pick<ServerEnv, "hostRoutes">,
    signal: AbortSignal,
  ): Promise<AgentIdentity> {
    const { dataDir } = config;
    await assertNotServerOrWitnessDirectory(env.disk, dataDir);
    if (!(await env.disk.exists(agentStatePath(dataDir)))) {
      const key = await loadOrCreateKey(dataDir, env);
      const routes = (await env.hostRoutes()).slice(0, maxRoutes);
      return new AgentIdentity(config, env, key, await join(config, env, key, signal, routes));
    }
    const { key, grant } = await load(config, env);
    const tokenWarning = await checkTokenAfterJoin(config, env.disk);
    await assertServerInSameCluster(config, env, grant);
    if (tokenWarning !== undefined) env.log.warn(tokenWarning);
    const canJoin = tokenWarning === undefined && config.server !== undefined && config.token !== undefined;
    if ((await env.pki.inspect(grant.certificatePem)).notAfter <= env.clock.now()) {
      if (canJoin) return new AgentIdentity(config, env, key, await join(config, env, key, signal));
      throw new ConfigError(
        `this agent's certificate (${dataDir}/pki/node.crt) has expired. Check the host's clock. If it is right, run ` +
          "wherry token create --role agent on a server, and start this agent once with --server and the new --token",
      );
    }
    if (!canJoin || !wantsIngress(config) || grant.settings.ingress) return new AgentIdentity(config, env, key, grant);
    const timeout = abortAfter(env.clock, ingressRejoinTimeoutMs);
    const newGrant = await join(config, env, key, timeout.signal).catch((error: unknown) => {
      env.log.warn("cannot regain the right to serve Ingresses", { error: describeError(error) });
      return grant;
    });
    timeout.cancel();
    return new AgentIdentity(config, env, key, newGrant);
  }

  get tls(): ClientTls {
    return this.#tls;
  }

  get settings(): AgentSettings {
    return this.#settings;
  }

  /**
   * Saves the settings received from a server if they have changed. Preserves `entryPoint`, the URL through which this
   * agent joined.
   */
  async setSettings(received: AgentSettings): Promise<void> {
    const { entryPoint } = this.#settings;
    const settings = entryPoint === undefined ? received : { ...received, entryPoint };
    if (JSON.stringify(settings) === JSON.stringify(this.#settings)) return;
    await saveState(this.#config, this.#env, settings);
    this.#settings = settings;
  }

  /** True once half of the certificate's lifetime has passed. */
  async needsRenewal(): Promise<boolean> {
    const { notBefore, notAfter } = await this.#env.pki.inspect(this.#tls.certificatePem);
    return this.#env.clock.now() > (notBefore + notAfter) / 2;
  }

  /** Saves a renewed certificate. A renewal keeps the private key, so one atomic write is enough. */
  async setCertificate(certificatePem: string): Promise<void> {
    await writeText(this.#env, `${this.#config.dataDir}/pki/node.crt`, certificatePem);
    this.#tls = { ...this.#tls, certificatePem };
  }
}

const readText = async ({ disk }: IdentityEnv, path: string) => new TextDecoder().decode(await disk.readFile(path));
const writeText = ({ disk }: IdentityEnv, path: string, text: string) =>
  disk.writeFileAtomic(path, new TextEncoder().encode(text), { mode: 0o600 });

function saveState({ dataDir, nodeName }: Config, env: IdentityEnv, settings: AgentSettings): Promise<void> {
  return writeText(env, agentStatePath(dataDir), `${JSON.stringify({ version: 1, nodeName, settings }, null, 2)}\n`);
}

/**
 * Reads the agent's private key, or creates it. A new key is saved before it is used to join, so that an interrupted
 * join can be repeated with the same key.
 */
async function loadOrCreateKey(dataDir: string, env: IdentityEnv): Promise<string> {
  const path = `${dataDir}/pki/node.key`;
  if (await env.disk.exists(path)) return readText(env, path);
  const key = await env.pki.createKey();
  await env.disk.makeDirectory(`${dataDir}/pki`);
  await writeText(env, path, key);
  return key;
}

async function load({ dataDir, nodeName }: Config, env: IdentityEnv) {
  const read = async () => {
    const state = AgentState.parse(JSON.parse(await readText(env, agentStatePath(dataDir))));
    const pem = (name: string) => readText(env, `${dataDir}/pki/${name}`);
    const [caPem, certificatePem, key] = await Promise.all([pem("ca.crt"), pem("node.crt"), pem("node.key")]);
    if (!(await env.pki.keyMatchesCertificate({ certificatePem, privateKeyPem: key })))
      throw new Error("pki/node.crt does not belong to pki/node.key");
    return { joinedAs: state.nodeName, key, grant: { caPem, certificatePem, settings: state.settings } };
  };
  const saved = await read().catch((cause: unknown) => {
    throw new ConfigError(
      `Cannot use the agent's files in ${dataDir}: ${describeError(cause)}. To join again, delete ` +
        `${agentStatePath(dataDir)} and start this agent with --server and a new --token`,
    );
  });
  if (saved.joinedAs === nodeName) return saved;
  throw new ConfigError(
    `${dataDir} belongs to the agent "${saved.joinedAs}", but this node is named "${nodeName}": start it with --node-name ${saved.joinedAs}`,
  );
}

/**
 * Throws ConfigError if `--server` belongs to another cluster. The server's CA is fetched and compared only if the URL
 * is not in the agent's saved settings, or if the token names a different CA.
 */
async function assertServerInSameCluster(
  { server, token, dataDir }: Config,
  env: IdentityEnv,
  { caPem, settings }: AgentJoinResponse,
) {
  if (server === undefined) return;
  const tokenCaHash = parseJoinToken(token ?? "")?.caSha256;
  const isKnown = server === settings.entryPoint || settings.servers.includes(server);
  if (isKnown && (tokenCaHash === undefined || tokenCaHash === caHash(caPem))) return;
  const timeout = abortAfter(env.clock, probeTimeoutMs);
  const serverCaPem = await fetchCa(server, env, timeout.signal).catch(() => undefined);
  timeout.cancel();
  if (serverCaPem === undefined || caHash(serverCaPem) === caHash(caPem)) return;
  throw new ConfigError(
    `--server ${server} is in a different cluster than the one that ${dataDir} belongs to. To stay in this cluster, ` +
      `remove --server. To move this host, remove it from this cluster (wherry member remove), and run ` +
      `wherry uninstall --data-dir ${dataDir} first`,
  );
}

async function join(
  config: Config,
  env: IdentityEnv,
  key: string,
  signal: AbortSignal,
  routes: HostRoute[] = [],
): Promise<AgentJoinResponse> {
  const { server, token, nodeName, dataDir } = config;
  if (server === undefined)
    throw new ConfigError(
      "this agent has not joined a cluster yet: start it with --server https://ADDRESS:6443 and --token TOKEN. " +
        'To get a token, run "wherry token create --role agent" on that server',
    );
  const joiningNode = { nodeName, publicKeyPem: await env.pki.publicKeyOf(key), ingress: wantsIngress(config), routes };
  const grant = await requestJoin(
    { server, token, role: "agent", path: agentPaths.join, joiningNode, responseSchema: AgentJoinResponse },
    env,
    signal,
  );
  await writeText(env, `${dataDir}/pki/ca.crt`, grant.caPem);
  await writeText(env, `${dataDir}/pki/node.crt`, grant.certificatePem);
  await saveClusterUid(env.disk, dataDir, grant.settings.clusterUid);
  // Save the state last, because that file marks the join as complete.
  await saveState(config, env, withEntryPoint(grant.settings, server));
  return { ...grant, settings: withEntryPoint(grant.settings, server) };
}

/**
 * Adds the URL through which the agent joined to the settings. If the agent is behind NAT, this URL may be the only one
 * that works.
 */
function withEntryPoint(settings: AgentSettings, server: string): AgentSettings {
  return settings.servers.includes(server) ? settings : { ...settings, entryPoint: server };
}
