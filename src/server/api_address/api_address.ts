/**
 * Sets up `--api-address`, a floating IP address for the API. Validates the address, and starts the election that
 * decides which server holds it.
 */

import { abortAfter, sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { listMembers } from "../members/member_list.ts";
import type { Datastore } from "../members/membership.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { confirmQuorumOperation } from "../rpc/server_operations.ts";
import { runElection } from "./election.ts";
import type { FloatingAddressLink } from "./link.ts";

export interface ApiAddressEnv extends Env {
  /** Opens the host's network interface for a floating address. Absent in the simulator. */
  readonly openFloatingAddress?: (address: string) => Promise<FloatingAddressLink>;
}

const keyPrefix = "/wherry/api-address/";
const requestTimeoutMs = 2000;
const verifyHolderEveryMs = 30_000;
const encode = (text: string) => new TextEncoder().encode(text);
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const lastAddressPath = ({ dataDir }: Config) => `${dataDir}/api-address`;

/** Returns the `--api-address` with which this server last started, or "" if it had none. */
async function previousAddress(config: Config, { disk }: Env): Promise<string> {
  return (await disk.exists(lastAddressPath(config))) ? decode(await disk.readFile(lastAddressPath(config))) : "";
}

/**
 * Prepares the floating address on this host. This runs before the server joins the cluster, so that a wrong address
 * does not leave behind a registered member that never starts. Throws ConfigError if a newly configured address cannot
 * be announced from this host.
 */
export async function openApiAddress(
  config: Config,
  env: ApiAddressEnv,
  lifecycle: Lifecycle,
): Promise<FloatingAddressLink | undefined> {
  const { apiAddress } = config;
  if (apiAddress === undefined) return undefined;
  const link = await env.openFloatingAddress?.(apiAddress);
  if (link === undefined) throw new ConfigError("--api-address is not supported in this environment");
  lifecycle.closeLast("API address", async () => link.close());
  await link.release();
  const problem = await link.whyCannotAnnounce();
  if (problem === undefined) return link;
  // A problem is fatal only for a newly configured address. If the server has started with this address before, it
  // starts anyway.
  if ((await previousAddress(config, env)) !== apiAddress)
    throw new ConfigError(`cannot use --api-address ${apiAddress}: ${problem}`);
  env.log.error("this server cannot hold the API address", { address: apiAddress, problem });
  return link;
}

/**
 * Starts the election for the address. Throws ConfigError if a single-server cluster is given a new address that
 * another host already uses.
 */
export async function startApiAddress(
  link: FloatingAddressLink | undefined,
  api: ApiServer,
  datastore: Datastore,
  rpc: Rpc,
  config: Config,
  env: Env,
  lifecycle: Lifecycle,
): Promise<void> {
  const { apiAddress: address = "" } = config;
  const { clock } = env;
  const { store, cluster, servers } = datastore;
  const confirmOwnQuorum = () => store.range({ key: new Uint8Array([0]), countOnly: true });
  rpc.handlers.handle(confirmQuorumOperation, () => confirmOwnQuorum().then(() => ({})));
  const hasAddressChanged = (await previousAddress(config, env)) !== address;
  if (link === undefined && !hasAddressChanged) return;
  const log = env.log.with({ area: "api-address", address });
  if (link !== undefined && hasAddressChanged && servers.otherUrls().length === 0)
    await rejectIfInUse(link, address, env);
  const recordingDone = recordAddress(datastore, config, { ...env, log }, hasAddressChanged).catch((error: unknown) =>
    log.warn("cannot compare --api-address with the other servers", { error: describeError(error) }),
  );
  lifecycle.trackTask("API address record", recordingDone);
  if (link === undefined) return;

  const checkUrlResponds = async (url: string) => {
    const timeout = abortAfter(clock, requestTimeoutMs);
    try {
      const tls = { caPem: api.ca.certificatePem };
      const response = await env.httpClient.fetch(url, { tls, signal: timeout.signal });
      await response.arrayBuffer();
      if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    } finally {
      timeout.cancel();
    }
  };
  let holderCheck = { mac: "", atMs: Number.NEGATIVE_INFINITY, failures: 0 };
  const election = runElection(
    {
      link,
      clock,
      log,
      ownAddress: config.nodeIp,
      otherAddresses: () => servers.otherUrls().map((url) => new URL(url).hostname),
      isEligible: () =>
        !lifecycle.isLeaving &&
        servers.failoverUrl() === undefined &&
        (cluster === undefined || listMembers(cluster, clock).hasQuorum),
      confirmOwnQuorum,
      async confirmOtherQuorum() {
        for await (const { ok } of rpc.callServers(confirmQuorumOperation, {}, requestTimeoutMs)) if (ok) return;
        throw new Error("no other server has a quorum");
      },
      onHolderDetected(mac) {
        const atMs = clock.monotonicMs();
        if (mac !== holderCheck.mac) holderCheck = { mac, atMs: Number.NEGATIVE_INFINITY, failures: 0 };
        const current = holderCheck;
        // Verify that the holder of the address serves this cluster's API. A single failure may only mean that the
        // holder is shutting down. After the first failure, check again soon, and log an error only if that check fails
        // too.
        if (atMs - current.atMs < (current.failures === 1 ? 2 * requestTimeoutMs : verifyHolderEveryMs)) return;
        current.atMs = atMs;
        checkUrlResponds(`https://${address}:${config.httpsListenPort}/cacerts`).then(
          () => {
            // The host is verified, so never check it again.
            current.atMs = Number.POSITIVE_INFINITY;
            current.failures = 0;
          },
          (error: unknown) => {
            if (++current.failures < 2) return;
            log.error(
              "the API address is in use by a host that does not serve this cluster's API; free the address, or choose another --api-address",
              { mac, error: describeError(error) },
            );
          },
        );
      },
    },
    lifecycle.stopSignal,
  );
  lifecycle.trackTask("API address", election);
}

async function rejectIfInUse(link: FloatingAddressLink, address: string, { clock }: Env): Promise<void> {
  for (let probes = 0; probes < 4; probes++) {
    const { holderMac } = link.poll([]);
    if (holderMac !== undefined)
      throw new ConfigError(
        `cannot use --api-address ${address}: the host with the MAC address ${holderMac} already uses it; choose an unused address outside the range of your DHCP server`,
      );
    await sleep(clock, 200);
  }
}

/**
 * Saves this server's `--api-address` in the store if it has changed. Logs an error if other servers have a different
 * address.
 */
async function recordAddress(
  { store, servers }: Datastore,
  config: Config,
  { disk, log }: Env,
  hasAddressChanged: boolean,
): Promise<void> {
  const { apiAddress = "", nodeName } = config;
  if (hasAddressChanged) {
    const put = { type: "put", key: encode(keyPrefix + nodeName), value: encode(apiAddress) } as const;
    await store.txn({ compare: [], success: [put], failure: [] });
    await disk.writeFileAtomic(lastAddressPath(config), encode(apiAddress), { mode: 0o600 });
  }
  const { kvs } = await store.range({ key: encode(keyPrefix), end: encode(`${keyPrefix}\x7f`) });
  const serversWithOtherAddress = kvs
    .map(({ key, value }) => ({ name: decode(key).slice(keyPrefix.length), address: decode(value) }))
    .filter(({ name, address }) => address !== "" && address !== apiAddress && servers.urlOf(name) !== undefined);
  if (apiAddress !== "" && serversWithOtherAddress.length > 0)
    log.error(
      "the servers disagree on --api-address, so each address fails over only among the servers that have it; set the same address on every server",
      { others: serversWithOtherAddress.map(({ name, address }) => `${name}=${address}`).join() },
    );
}
