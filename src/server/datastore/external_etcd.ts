/**
 * Support for an external etcd (--datastore-endpoint). The servers share credentials and discover each other through
 * keys under /wherry/, which the API does not serve. Read access to that etcd amounts to admin access to the cluster.
 */

import { z } from "zod";
import { type ClusterService, SharedCredentials } from "../../api/cluster_service.ts";
import {
  adoptCredentials,
  CaError,
  type CredentialOptions,
  loadAdminToken,
  loadCa,
  loadPeerIdentity,
} from "../../api/credentials.ts";
import { sleep } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { KeyPair } from "../../env/pki.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { EtcdStoreOptions } from "../../store/etcd/client/store.ts";
import { type KeyValue, type Store, StoreError } from "../../store/store.ts";
import type { Config, DatastoreConfig } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";
import { describeSettingsMismatch, JoinError, settingsOf } from "../members/join.ts";
import type { Datastore, Servers } from "../members/membership.ts";
import { adminTokenOf } from "../members/token_flag.ts";
import { clusterUidPath } from "./cluster_uid.ts";

export interface ExternalEtcdEnv extends Pick<Env, "disk" | "clock" | "random" | "log" | "pki"> {
  /** Connects to etcd. It does real I/O, and its code is loaded only on demand. */
  readonly openEtcdStore: (options: EtcdStoreOptions) => Promise<Store>;
}

const credentialsKey = "/wherry/credentials";
const serversPrefix = "/wherry/servers/";
/** The exclusive end of the prefix's key range: "0" is the character after "/". */
const serversRangeEnd = "/wherry/servers0";

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array) => new TextDecoder().decode(value);

/**
 * Connects to the external etcd. Throws if etcd cannot be used, or if this server does not belong to the cluster that
 * is stored there.
 */
export async function openExternalEtcd(
  datastore: DatastoreConfig,
  config: Config,
  env: ExternalEtcdEnv,
  credentialOptions: CredentialOptions,
): Promise<Datastore> {
  const { clock, random, disk } = env;
  const log = env.log.with({ area: "store" });
  if (await disk.exists(`${config.dataDir}/store`))
    throw new ConfigError(
      `${config.dataDir} contains an embedded store, which the external etcd would replace. Start without --datastore-endpoint, or choose an empty --data-dir`,
    );
  if (config.token !== undefined && adminTokenOf(config) === undefined)
    throw new ConfigError("--token is a join token, but a server with --datastore-endpoint needs none: remove --token");
  const identity = await loadPeerIdentity(env.pki, config.nodeName, credentialOptions);
  const [authority, certificate, key] = await Promise.all([
    readPem(disk, "datastore-cafile", datastore.caFile),
    readPem(disk, "datastore-certfile", datastore.certFile),
    readPem(disk, "datastore-keyfile", datastore.keyFile),
  ]);
  const unencryptedEndpoints = datastore.endpoints.filter(isUnencrypted);
  if (unencryptedEndpoints.length > 0)
    log.warn(
      "the connection to etcd does not use TLS, so anyone who can capture traffic on that network can read every Secret and the cluster's keys. Use https URLs in --datastore-endpoint",
      { etcd: unencryptedEndpoints.join(", ") },
    );
  const store = await env.openEtcdStore({
    endpoints: datastore.endpoints,
    tls: { ...(authority && { authority }), ...(certificate && { certificate }), ...(key && { key }) },
    clock,
    random,
    log,
    name: config.nodeName,
  });
  try {
    await shareCredentials(store, config, env, credentialOptions);
    const nameAndUrl = { name: config.nodeName, url: `https://${config.nodeIp}:${config.httpsListenPort}` };
    const servers = new EtcdServers(store, { ...nameAndUrl, publicKey: identity.publicKeySha256 }, env);
    await servers.read();
    return {
      store,
      cluster: undefined,
      servers,
      problem: () => servers.problem(),
      maintainMembership: (signal) => servers.run(signal),
    };
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** Whether the endpoint uses plain HTTP to another host. */
function isUnencrypted(endpoint: string): boolean {
  const { protocol, hostname } = new URL(endpoint);
  return protocol === "http:" && !/^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

async function readPem(disk: Disk, flag: string, path: string | undefined): Promise<string | undefined> {
  if (path === undefined) return undefined;
  let content: string;
  try {
    content = text(await disk.readFile(path));
  } catch (cause) {
    throw new Error(`Cannot read ${path} (--${flag})`, { cause });
  }
  if (!content.includes("-----BEGIN ")) throw new Error(`${path} (--${flag}) is not PEM`);
  return content;
}

/** The first server stores its CA and admin token in etcd. Later servers adopt them. */
async function shareCredentials(
  store: Store,
  config: Config,
  { disk, pki }: ExternalEtcdEnv,
  credentialOptions: CredentialOptions,
): Promise<void> {
  const key = bytes(credentialsKey);
  // A server creates apiserver.crt after all its other credentials. Until that file exists, no client trusts this
  // server's local CA, so it is safe to replace that CA with the one from etcd.
  const isFirstStart = !(await disk.exists(`${config.dataDir}/pki/apiserver.crt`));
  let storedCredentials = (await store.range({ key })).kvs[0];
  if (storedCredentials === undefined) {
    if (await disk.exists(clusterUidPath(config.dataDir)))
      throw new ConfigError(
        `${config.dataDir} belongs to a cluster, but that etcd contains no cluster: it is a different etcd, or it was emptied. Use the previous --datastore-endpoint, restore etcd from a backup, or choose an empty --data-dir`,
      );
    const authority = await loadCa(pki, credentialOptions);
    const adminToken = await loadAdminToken(credentialOptions, config.token);
    const value = bytes(JSON.stringify({ authority, adminToken, settings: settingsOf(config) }));
    const { succeeded, results } = await store.txn({
      compare: [{ key, target: "create", result: "=", operand: 0 }],
      success: [{ type: "put", key, value }],
      failure: [{ type: "range", request: { key } }],
    });
    if (succeeded) return;
    const [result] = results;
    storedCredentials = result?.type === "range" ? result.kvs[0] : undefined;
    if (storedCredentials === undefined)
      throw new StoreError("Unavailable", `The key ${credentialsKey} was modified concurrently: try again`);
  }
  const { authority, adminToken, settings } = parseCredentials(storedCredentials);
  const difference = describeSettingsMismatch(settingsOf(config), settings);
  if (difference !== undefined) throw new JoinError(`Cannot use the cluster in that etcd: ${difference}`);
  if (config.token !== undefined && config.token !== adminToken)
    throw new JoinError("--token does not match the token of the cluster in that etcd: omit --token");
  // After the first start, clients trust the local CA. If it differs from the cluster's CA, fail instead of replacing
  // it.
  if (!isFirstStart && (await loadCa(pki, credentialOptions)).certificatePem !== authority.certificatePem)
    throw new CaError(
      `${config.dataDir}/pki/ca.crt is not the CA of the cluster in that etcd: use a different --datastore-endpoint, or an empty --data-dir`,
    );
  await adoptCredentials(credentialOptions, { authority, adminToken });
}

function parseCredentials({ value }: KeyValue): SharedCredentials {
  try {
    return SharedCredentials.parse(JSON.parse(text(value)));
  } catch {
    // Omit the cause, because it may quote a secret.
    throw new Error(`Cannot read the key ${credentialsKey} in etcd: restore it from a backup`);
  }
}

const ServerRecordSchema = z.object({ name: z.string(), url: z.url(), publicKey: z.string() });
type ServerRecord = z.infer<typeof ServerRecordSchema>;

/**
 * The TTL of each server's lease. If a server exits without revoking its lease, it is considered down after this time.
 */
const ttlSeconds = 15;
const retryMs = 1000;

/**
 * Tracks the Wherry servers that share the etcd. Each server registers under a key with a lease, so the key disappears
 * when the server stops renewing the lease.
 */
export class EtcdServers implements Servers {
  readonly #store: Store;
  readonly #thisServer: ServerRecord;
  readonly #env: Pick<Env, "clock" | "log">;
  /** Every server seen so far, by name. The value is undefined while that server is down. */
  readonly #servers = new Map<string, ServerRecord | undefined>();
  /** When etcd last responded. */
  #lastResponseMs = Number.NEGATIVE_INFINITY;

  constructor(store: Store, thisServer: ServerRecord, env: Pick<Env, "clock" | "log">) {
    this.#store = store;
    this.#thisServer = thisServer;
    this.#env = env;
  }

  urlOf(nodeName: string): string | undefined {
    return this.#servers.get(nodeName)?.url;
  }

  /** Returns the API URLs of the other servers. Unlike with the embedded store, servers that are down are omitted. */
  otherUrls(): string[] {
    return this.otherNames().flatMap((name) => this.urlOf(name) ?? []);
  }

  otherNames(): string[] {
    return [...this.#servers].flatMap(([name, server]) => (server && name !== this.#thisServer.name ? [name] : []));
  }

  /**
   * Always returns undefined. A server redirects requests to a failover URL only if the disk of its embedded store is
   * full, and there is no embedded store here.
   */
  failoverUrl(): undefined {
    return undefined;
  }

  isReachable(nodeName: string): boolean | undefined {
    if (nodeName === this.#thisServer.name) return true;
    return this.#servers.has(nodeName) ? this.#servers.get(nodeName) !== undefined : undefined;
  }

  apiAddresses(): string[] {
    return [...new Set([this.#thisServer.url, ...this.otherUrls()].map((url) => new URL(url).hostname))].sort();
  }

  problem(): string | undefined {
    const silentMs = this.#env.clock.monotonicMs() - this.#lastResponseMs;
    return silentMs < ttlSeconds * 1000 ? undefined : `etcd has not responded for ${Math.round(silentMs / 1000)} s`;
  }

  #recordResponse(): void {
    this.#lastResponseMs = this.#env.clock.monotonicMs();
  }

  /**
   * Reads the servers, and returns the revision of that read. Throws JoinError if another server has the same name as
   * this server.
   */
  async read(): Promise<number> {
    const response = await this.#store.range({ key: bytes(serversPrefix), end: bytes(serversRangeEnd) });
    this.#recordResponse();
    for (const name of this.#servers.keys()) this.#servers.set(name, undefined);
    for (const kv of response.kvs) this.#recordServer(kv);
    const sameNameServer = this.#servers.get(this.#thisServer.name);
    if (sameNameServer !== undefined && sameNameServer.publicKey !== this.#thisServer.publicKey)
      throw new JoinError(
        `A server named "${this.#thisServer.name}" with a different data directory already uses that etcd: choose another --node-name` +
          `. If that server is permanently gone, its name is released ${ttlSeconds} s after it stopped`,
      );
    return response.revision;
  }

  #recordServer(kv: KeyValue): void {
    try {
      const server = ServerRecordSchema.parse(JSON.parse(text(kv.value)));
      this.#servers.set(server.name, server);
    } catch (error) {
      this.#env.log.warn("cannot read a server's registration in etcd", {
        key: text(kv.key),
        error: describeError(error),
      });
    }
  }

  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#watchServers(signal), this.#register(signal)]);
  }

  async #register(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#env;
    const key = bytes(serversPrefix + this.#thisServer.name);
    while (!signal.aborted) {
      let lease = 0n;
      try {
        lease = (await this.#store.leaseGrant(ttlSeconds)).id;
        const value = bytes(JSON.stringify(this.#thisServer));
        await this.#store.txn({ compare: [], success: [{ type: "put", key, value, lease }], failure: [] });
        while (!signal.aborted) {
          this.#recordResponse();
          await sleep(clock, (ttlSeconds * 1000) / 3, signal);
          if (!signal.aborted) await this.#store.leaseKeepAlive(lease);
        }
      } catch (error) {
        if (signal.aborted) break;
        log.debug("cannot register this server in etcd; retrying", { error: describeError(error) });
        await sleep(clock, retryMs, signal);
      }
      // Do not delay the shutdown for an unreachable etcd.
      if (lease !== 0n && signal.aborted)
        await Promise.race([this.#store.leaseRevoke(lease).catch(() => undefined), sleep(clock, retryMs)]);
    }
  }

  async #watchServers(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#env;
    while (!signal.aborted)
      try {
        const revision = await this.read();
        await this.#watch(revision + 1, signal);
      } catch (error) {
        if (!signal.aborted) log.debug("cannot watch the servers in etcd; retrying", { error: describeError(error) });
        await sleep(clock, retryMs, signal);
      }
  }

  /** Applies changes to the list of servers until `signal` is aborted. Throws if the watch ends before that. */
  #watch(startRevision: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const range = { key: bytes(serversPrefix), end: bytes(serversRangeEnd), startRevision };
      const watch = this.#store.watch(range, {
        events: (_revision, events) => {
          for (const { type, kv } of events)
            if (type === "put") this.#recordServer(kv);
            else this.#servers.set(text(kv.key).slice(serversPrefix.length), undefined);
        },
        ended: reject,
      });
      const done = () => {
        watch.cancel();
        resolve();
      };
      signal.addEventListener("abort", done, { once: true });
      if (signal.aborted) done();
    });
  }
}

/**
 * Returns a ClusterService that rejects all member operations, because etcd manages its own members, and servers join
 * by starting with the same endpoint.
 */
export function externalEtcdClusterService(ca: KeyPair): ClusterService {
  const rejection = (advice: string) =>
    new StatusError(409, "Conflict", `the store is an external etcd (--datastore-endpoint): ${advice}`);
  const fail = async (advice: string): Promise<never> => {
    throw rejection(advice);
  };
  const joinAdvice = "to add a server, start it with the same --datastore-endpoint; no token is needed";
  return {
    caPem: ca.certificatePem,
    admit: () => fail(joinAdvice),
    createToken: () => fail(`${joinAdvice}. For an agent, use --role agent`),
    members: () => fail("list its members with etcdctl member list"),
    backup: () => {
      throw rejection("back it up with etcdctl snapshot save");
    },
    rotateEncryptionKey: () => fail("the encryption key comes from the cluster's CA key, which is also stored in etcd"),
    remove: () => fail("remove its members with etcdctl member remove"),
  };
}
