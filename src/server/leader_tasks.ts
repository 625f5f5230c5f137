/** What runs on one server alone: the one that has the lead. */

import type { KubeletDirectory } from "../api/kubelet_link.ts";
import type { ControllerMetrics } from "../client/controller_meters.ts";
import type { CertificateAuthority } from "../control/access/certificate_signing.ts";
import type { IssueSecretToken } from "../control/access/token_secrets.ts";
import { startControllers } from "../control/controllers.ts";
import type { CertificateOptions } from "../control/ingress/certificates.ts";
import { startScheduler } from "../control/scheduler/scheduler.ts";
import { describeError } from "../env/log.ts";
import { idText } from "../store/membership/members_file.ts";
import { alertFindings } from "./alerts/alert_findings.ts";
import { keepAlerts } from "./alerts/alert_loop.ts";
import type { ApiServer } from "./api/api_server.ts";
import type { ApiFront } from "./api/request_filters.ts";
import { backupArchive } from "./datastore/backup_archive.ts";
import { keepBackups } from "./datastore/backup_schedule.ts";
import { whileLeading } from "./leadership.ts";
import type { Parts } from "./lifecycle.ts";
import { isMachineSilent } from "./members/host_probe.ts";
import { membersSeenBy } from "./members/member_list.ts";
import type { Datastore } from "./members/membership.ts";
import type { Config } from "./process/config.ts";
import { serverPortsOf } from "./process/server_ports.ts";
import type { ServerEnv } from "./server_env.ts";

/** What lies in the store in the clear, or under an older key, is written anew. */
export function keepEncrypted({ core }: ApiServer, { store }: Datastore, { log }: ServerEnv, parts: Parts): void {
  const reseal = async () => {
    try {
      const rewritten = await core.reseal();
      if (rewritten > 0) log.info("encrypted existing values in the store", { rewritten });
    } catch (error) {
      log.warn("some values in the store may not be encrypted yet; the next leader will retry", {
        error: describeError(error),
      });
    }
  };
  parts.keep("encryption", whileLeading(store, parts.ending, reseal));
}

/** On the schedule that the cluster has, if it has one. */
export function backUp(
  api: ApiServer,
  { store, cluster }: Datastore,
  config: Config,
  env: ServerEnv,
  parts: Parts,
): void {
  if (cluster === undefined) return;
  const { admin: client } = api;
  const archive = () => backupArchive({ ...api, ...env, config, client, store: cluster });
  const incarnation = () => idText(cluster.status().clusterId);
  const log = env.log.with({ area: "backup" });
  const options = { ...env, client, archive, incarnation, nodeName: config.nodeName, log };
  parts.keep(
    "scheduled backups",
    whileLeading(store, parts.ending, (_term, signal) => keepBackups(options, signal)),
  );
}

/** Whom the cluster's Secret for it names hears of what is wrong. */
export function alert(
  api: ApiServer,
  { store, cluster }: Datastore,
  kubelets: KubeletDirectory,
  { nodeName }: Config,
  env: ServerEnv,
  parts: Parts,
): void {
  const { admin: client, authority } = api;
  const sources = {
    ...env,
    client,
    kubelets,
    servers: () => cluster && membersSeenBy(cluster, env.clock),
    authorityPem: authority.certificatePem,
  };
  const log = env.log.with({ area: "alerts" });
  const options = { ...env, client, log, nodeName, findings: () => alertFindings(sources) };
  parts.keep(
    "alerts",
    whileLeading(store, parts.ending, (_term, signal) => keepAlerts(options, signal)),
  );
}

/** Controllers and scheduler run where the lead is, and what they write counts in its term only. */
export function lead(
  api: ApiServer,
  { checkExtension, readExtension }: ApiFront,
  { store, servers }: Datastore,
  meters: ControllerMetrics,
  config: Config,
  env: ServerEnv,
  parts: Parts,
): void {
  const { clock, random, log, pki } = env;
  const certificateAuthority: CertificateAuthority = {
    readRequest: (pem) => pki.readRequest(pem),
    certify: (pem, certification) => pki.certify(api.authority, pem, certification),
  };
  const { caFile, ...acme } = config.acme;
  const certificates: CertificateOptions = {
    pki,
    http: env.httpClient,
    addressesOf: (host) => env.addressesOf(host),
    ...acme,
    caPem: async () => (caFile === undefined ? undefined : new TextDecoder().decode(await env.disk.readFile(caFile))),
    userAgent: `wherry/${env.version}`,
  };
  const issueSecretToken: IssueSecretToken = (...wish) => api.core.authentication.accounts.issueLegacy(...wish);
  const startAllControllers = (term: number, signal: AbortSignal) =>
    startControllers(
      {
        client: api.leadersClient("system:kube-controller-manager", term),
        clock,
        random,
        log,
        meters,
        kinds: api.kinds,
        clusterCidr: config.clusterCidr,
        clusterDomain: config.clusterDomain,
        clusterDns: config.disable.includes("dns") ? undefined : config.clusterDns,
        clusterCaPem: api.authority.certificatePem,
        isServerReachable: (nodeName) => servers.reachability(nodeName),
        leaderName: config.nodeName,
        isMachineSilent: (address) => isMachineSilent(env, address, config.httpsListenPort),
        checkExtension,
        readExtension,
        onlyApi: config.disable.includes("controllers"),
        issueSecretToken,
        certificateAuthority,
        localStorage: !config.disable.includes("local-storage"),
        ingress: !config.disable.includes("ingress"),
        certificates,
        loadBalancer: config.disable.includes("load-balancer")
          ? undefined
          : { pool: config.loadBalancerPool, serverPorts: serverPortsOf(config) },
      },
      signal,
    );
  const schedule = (term: number, signal: AbortSignal) =>
    startScheduler({ client: api.leadersClient("system:kube-scheduler", term), clock, random, log }, signal);
  parts.keep("controllers", whileLeading(store, parts.ending, startAllControllers));
  if (!config.disable.includes("scheduler")) parts.keep("scheduler", whileLeading(store, parts.ending, schedule));
}
