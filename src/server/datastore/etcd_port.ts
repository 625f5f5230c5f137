/**
 * Serves the etcd API. etcd clients have full access and bypass RBAC, so they need a certificate from a separate CA
 * that the API server does not trust. That CA is created once and saved in the store, so that all servers share it.
 */
import { certificateCheckIntervalMs, loadCertificate } from "../../api/credentials.ts";
import { sleep, sleepUntilNextTick } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { GrpcServer, GrpcServerTls } from "../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import type { EtcdServerOptions } from "../../store/etcd/server/server.ts";
import type { Store } from "../../store/store.ts";
import type { Config } from "../config/config.ts";
import { loadStoredCa } from "./stored_ca.ts";

type EtcdConfig = Pick<Config, "dataDir" | "nodeName" | "nodeIp" | "bindAddress"> & { readonly etcdPort: number };
type CredentialEnv = Pick<Env, "disk" | "random" | "pki" | "clock">;

export interface EtcdEnv extends CredentialEnv, Pick<Env, "log"> {
  /** Starts the etcd server. It does real I/O, and its code is loaded only on demand. */
  readonly startEtcdServer: (options: EtcdServerOptions) => Promise<GrpcServer>;
}

const commonNamePrefix = "wherry-etcd-client:";
/**
 * How often to check whether a server was removed from the cluster, so that its open connections can be closed. A
 * removed server's new connections are rejected immediately.
 */
const removalCheckIntervalMs = 500;
/** The check interval while the cluster has only one server. */
const singleServerRemovalCheckIntervalMs = 5000;

export interface EtcdPort {
  readonly port: number;
  /** The loops that renew the certificate and disconnect removed servers. Resolves after the signal is aborted. */
  readonly backgroundTasks: Promise<void>;
  close(): Promise<void>;
}

/** Starts serving the etcd API. Throws if the port is in use or the credentials cannot be created. */
export async function serveEtcd(
  store: ClusterStore,
  config: EtcdConfig,
  env: EtcdEnv,
  signal: AbortSignal,
): Promise<EtcdPort> {
  const { clock } = env;
  const log = env.log.with({ area: "etcd" });
  const { bindAddress: address, etcdPort: port } = config;
  // Each server has a client certificate whose common name is `commonNamePrefix` plus the node name. Reject that
  // certificate once the server has been removed. Certificates with any other common name were issued by an
  // administrator, and stay valid.
  const isClientAllowed = (commonName: string) =>
    !commonName.startsWith(commonNamePrefix) ||
    [config.nodeName, ...serverNames()].includes(commonName.slice(commonNamePrefix.length));
  // Witnesses are Raft members that only vote, so they are not servers.
  const serverNames = () => store.members().flatMap(({ name, role }) => (role === "witness" ? [] : [name]));
  let tls = { ...(await loadEtcdCredentials(store, config, env)), isClientAllowed };
  const server = await env
    .startEtcdServer({ store, listen: { address, port }, tls, clock, log })
    .catch((cause: unknown) => {
      throw new Error(`Cannot serve the etcd API on ${address}:${port} (--etcd-port)`, { cause });
    });
  const runRenewalLoop = async () => {
    while (!signal.aborted) {
      await sleep(clock, certificateCheckIntervalMs, signal);
      if (signal.aborted) return;
      let renewed: GrpcServerTls;
      try {
        renewed = await loadEtcdCredentials(store, config, env);
      } catch (error) {
        // Retry at the next check, because the store may only be without a leader for a moment.
        log.warn("cannot check or renew the etcd API's certificate; retrying", {
          error: describeError(error),
        });
        continue;
      }
      if (renewed.certificate === tls.certificate) continue;
      tls = { ...renewed, isClientAllowed };
      server.setTls(tls);
      log.info("renewed the etcd API's certificate");
    }
  };
  const runDisconnectLoop = async () => {
    for (let previousNames = serverNames().join(); !signal.aborted;) {
      await sleepUntilNextTick(
        clock,
        store.members().length === 1 ? singleServerRemovalCheckIntervalMs : removalCheckIntervalMs,
        signal,
      );
      const currentNames = serverNames().join();
      // Setting the TLS options again closes the connections that are no longer allowed.
      if (currentNames !== previousNames && !signal.aborted) server.setTls(tls);
      previousNames = currentNames;
    }
  };
  const backgroundTasks = Promise.all([runRenewalLoop(), runDisconnectLoop()]).then(() => undefined);
  return { port: server.port, backgroundTasks, close: () => server.close() };
}

const etcdCaOptions = { key: "/wherry/etcd-authority", commonName: "wherry-etcd-ca", purpose: "etcd's clients" };

/**
 * Loads the port's TLS credentials. Also writes ca.crt, client.crt and client.key to DATA-DIR/pki/etcd for local use.
 */
export async function loadEtcdCredentials(
  store: Store,
  { dataDir, nodeName, nodeIp, bindAddress }: Omit<EtcdConfig, "etcdPort">,
  { disk, random, pki, clock }: CredentialEnv,
): Promise<GrpcServerTls> {
  const issuer = await loadStoredCa(store, pki, etcdCaOptions);
  const caPath = `${dataDir}/pki/etcd/ca.crt`;
  const ca = new TextEncoder().encode(issuer.certificatePem);
  // If ca.crt is missing or does not match the stored CA, another CA may have signed the server and client
  // certificates, so delete them. A matching ca.crt proves that the stored CA signed them, because ca.crt is written
  // last.
  const isSameCa = (await disk.exists(caPath)) && Buffer.compare(await disk.readFile(caPath), ca) === 0;
  if (!isSameCa) for (const name of ["server", "client"]) await disk.remove(`${dataDir}/pki/etcd/${name}.crt`);
  const options = { disk, random, dataDir, nowMs: clock.now() };
  const bindAddresses = bindAddress === "0.0.0.0" ? [] : [bindAddress];
  const server = await loadCertificate(
    pki,
    issuer,
    "etcd/server",
    {
      commonName: "wherry-etcd",
      dnsNames: [...new Set(["localhost", nodeName])],
      ipAddresses: [...new Set(["127.0.0.1", "::1", nodeIp, ...bindAddresses])],
      usages: ["server"],
    },
    options,
  );
  await loadCertificate(
    pki,
    issuer,
    "etcd/client",
    { commonName: commonNamePrefix + nodeName, usages: ["client"] },
    options,
  );
  if (!isSameCa) await disk.writeFileAtomic(caPath, ca, { mode: 0o644 });
  return {
    certificate: server.certificatePem,
    key: server.privateKeyPem,
    clientCa: issuer.certificatePem,
  };
}
