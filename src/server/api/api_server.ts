/** Sets up the API on top of the store, without HTTP. In-process components call it directly. */

import { restoreIdentity } from "../../api/admission/matching.ts";
import { serviceIpv6Default } from "../../api/admission/service_ipv6.ts";
import { signingKeysStorePath } from "../../api/authentication/signing_keys.ts";
import { type CredentialOptions, loadAdminToken, loadCa } from "../../api/credentials.ts";
import { ensureDefaultRoles } from "../../api/rbac/ensure_default_roles.ts";
import { createApiCore, type RunningApiCore } from "../../api/registry/api_core.ts";
import { ValueCipher } from "../../api/registry/storage/encryption.ts";
import { collectionPrefix } from "../../api/registry/storage/keys.ts";
import { ensureSystemObjects } from "../../api/registry/system_objects.ts";
import { Client } from "../../client/client.ts";
import { ClientMetrics } from "../../client/metered_transport.ts";
import { Accounts } from "../../cluster/access/accounts.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { KeyPair } from "../../env/pki.ts";
import { allKinds, fallbackKinds } from "../../kinds/all.ts";
import { loadGatewayDefinitions } from "../../kinds/gateway/definitions.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { traefikDefinitions } from "../../kinds/traefik/objects.ts";
import { accountTokens } from "../access/account_handler.ts";
import type { AgentHub } from "../agent_hub/agent_hub.ts";
import type { Config } from "../config/config.ts";
import { decodeKeys, KeyRing, loadEncryptionKeys } from "../datastore/encryption.ts";
import { rejectBackupSchedules } from "../datastore/unsupported_schedule.ts";
import { createChangeRecorder } from "../history/changes.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { type Datastore, syncApiAddresses } from "../members/membership.ts";
import { adminTokenOf } from "../members/token_flag.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { adoptEncryptionKeys } from "../rpc/server_operations.ts";
import { ApiFailover } from "./api_failover.ts";
import { authenticationOptions } from "./authentication.ts";
import { frontProxyCaStorePath } from "./front_proxy.ts";
import { componentIdentity, fieldManagerOf, inProcessTransport } from "./in_process_transport.ts";
import { localPortsAdmission } from "./local_ports_admission.ts";
import { pauseAdmission } from "./pause_admission.ts";

export interface ApiServer {
  readonly core: RunningApiCore;
  readonly kinds: KindRegistry;
  /** The cluster's CA, which signs client and server certificates. */
  readonly ca: KeyPair;
  readonly adminToken: string;
  readonly cipher: ValueCipher;
  readonly encryption: KeyRing;
  /** The request metrics of the clients below. */
  readonly requestMetrics: ClientMetrics;
  /** A client with administrator rights. */
  readonly admin: Client;
  /**
   * Like `admin`, but exempt from admission webhooks and policies, and may change immutable fields. It is used only to
   * adapt the objects of a restored backup to this host.
   */
  readonly restoreClient: Client;
  readonly accounts: Accounts;
  /** Resolves when the default RBAC roles are up to date, or when updating them has failed. */
  readonly defaultRolesReady: Promise<void>;
  /**
   * Returns a client for a Wherry component, which acts as the user `name`. The client uses another server while this
   * server's disk is full.
   */
  clientOf(name: string, group?: string): Client;
  /**
   * A client for a component that runs on the leader. Its writes are rejected once another leadership term has begun.
   */
  leaderClient(name: string, term: number): Client;
}

/**
 * Starts the API. Throws if the credentials cannot be read or created. Throws ConfigError if a configured file cannot
 * be used.
 */
export async function openApiServer(
  { store, servers, cluster }: Datastore,
  config: Config,
  env: Env & { readonly localIpv6Addresses?: () => readonly string[] },
  credentials: CredentialOptions,
  rpc: Rpc,
  agents: Pick<AgentHub, "createNodeAccessControl" | "tunnels">,
  lifecycle: Lifecycle,
): Promise<ApiServer> {
  const { clock, random, log } = env;
  // Load the encryption keys first, because sensitive values are encrypted before they reach the store.
  const ca = await loadCa(env.pki, credentials);
  const encryptionKeys = await loadEncryptionKeys(credentials, ca.privateKeyPem);
  const cipher = new ValueCipher(random, decodeKeys(encryptionKeys), [
    ...config.encryptResources.map((resource) => collectionPrefix(resource)),
    frontProxyCaStorePath,
    signingKeysStorePath,
  ]);
  const adminToken = await loadAdminToken(credentials, adminTokenOf(config));

  const kinds = new KindRegistry([...allKinds, ...fallbackKinds]);
  const authentication = await authenticationOptions(config, adminToken, env);
  const core = createApiCore({
    store,
    kinds,
    clock,
    random,
    log: log.with({ area: "api" }),
    serviceCidr: config.serviceCidr,
    nodePortRange: { first: config.nodePortRange.from, last: config.nodePortRange.to },
    tolerationSeconds: config.tolerationSeconds,
    isServerReachable: (nodeName) => agents.tunnels.isConnected(nodeName) ?? servers.isReachable(nodeName),
    createNodeAccessControl: agents.createNodeAccessControl,
    admission: [
      serviceIpv6Default(() => !config.disable.includes("proxy") && Boolean(env.localIpv6Addresses?.().length)),
      pauseAdmission((): Client => admin),
      localPortsAdmission((): Client => admin),
      ...(cluster === undefined ? [rejectBackupSchedules] : []),
    ],
    cipher,
    httpClient: env.httpClient,
    kubelets: rpc.kubelets,
    authentication: {
      ...authentication,
      verifiers: [accountTokens(() => accounts), ...(authentication.verifiers ?? [])],
    },
    loadBuiltInCrds: async () => [...(await loadGatewayDefinitions()), ...traefikDefinitions()],
    onUpdated: config.history.maxDays === 0 ? undefined : createChangeRecorder(store, env),
  });
  lifecycle.onStop(() => core.close());
  await core.refreshKinds();

  const ensureObjects = (addresses: readonly string[]) =>
    ensureSystemObjects(core, { serviceCidr: config.serviceCidr, addresses, port: config.httpsListenPort });
  await ensureObjects(servers.apiAddresses());
  const defaultRolesReady = ensureDefaultRoles(core).catch((error: unknown) =>
    log.warn("cannot update the default RBAC roles; retrying at the next start", {
      error: describeError(error),
    }),
  );
  await core.authorizer.loading;
  lifecycle.trackTask(
    "api endpoints",
    runWhileLeader(store, lifecycle.stopSignal, (_term, signal) =>
      syncApiAddresses(servers, env, ensureObjects, signal),
    ),
  );

  const requestMetrics = new ClientMetrics(clock, `${config.nodeIp}:${config.httpsListenPort}`);
  const failover = new ApiFailover({ ...env, servers, rpc });
  lifecycle.trackTask("api failover", failover.run(lifecycle.stopSignal));
  // Preload the token signing keys. They cannot be read from the store once the disk is full, but tokens must still be
  // verified then.
  core.authentication.keys.load().catch(() => undefined);
  const clientOf = (name: string, group?: string) => {
    const local = inProcessTransport(
      core,
      componentIdentity(name, ...(group === undefined ? [] : [group])),
      fieldManagerOf(name),
    );
    return new Client(requestMetrics.instrument(failover.transport(local, { name, group }, fieldManagerOf(name))));
  };
  const encryption = new KeyRing(
    { credentials, cipher, callServers: rpc.callServers, reencrypt: () => core.reencrypt(), log },
    encryptionKeys,
  );
  rpc.handlers.handle(adoptEncryptionKeys, (keys) => encryption.adopt(keys).then(() => ({})));
  const admin: Client = clientOf("system:wherry", "system:masters");
  const accounts: Accounts = new Accounts({ client: admin, clock, random, log: log.with({ area: "access" }) });
  return {
    core,
    kinds,
    ca,
    adminToken,
    cipher,
    encryption,
    admin,
    accounts,
    restoreClient: new Client(inProcessTransport(core, restoreIdentity, fieldManagerOf(restoreIdentity.name))),
    defaultRolesReady,
    requestMetrics,
    clientOf,
    leaderClient: (name, term) =>
      new Client(
        requestMetrics.instrument(inProcessTransport(core, componentIdentity(name), fieldManagerOf(name), term)),
      ),
  };
}
