/**
 * Serves the API over HTTPS with the cluster's credentials, and gives the API handler access to every node's kubelet.
 */

import type { CheckService } from "../../api/check_service.ts";
import {
  type CredentialOptions,
  certificateCheckIntervalMs,
  loadServerCertificate,
  type ServerNames,
} from "../../api/credentials.ts";
import type { HistoryService } from "../../api/history_service.ts";
import { type ApiHandler, createHttpHandler } from "../../api/http/app.ts";
import { createAuthenticator } from "../../api/http/authentication.ts";
import type { ImageService } from "../../api/image_service.ts";
import { createCachingJsonSerializer } from "../../api/registry/storage/json_serializer.ts";
import type { ControllerMetrics } from "../../client/controller_meters.ts";
import type { UpgradeService } from "../../cluster/upgrade/status.ts";
import type { AppFiles } from "../../console/app_files.ts";
import { withConsole } from "../../console/console.ts";
import { EndedSessions } from "../../console/ended_sessions.ts";
import { withPublicHostRestrictions } from "../../console/public_host.ts";
import { createSessionCookie } from "../../console/session_cookie.ts";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { HttpListener } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { childAbortController } from "../../lib/abort.ts";
import { formatIpv4, ipv4ToNumber } from "../../lib/ipv4.ts";
import { urlHostOf } from "../../lib/node_ipv6.ts";
import { formatPrometheusText } from "../../lib/prometheus_text.ts";
import { relayedApiSocketName } from "../../proxy/relay_state.ts";
import { withAccounts } from "../access/account_handler.ts";
import type { AgentApiWrappers } from "../agent_hub/agent_hub.ts";
import type { Config } from "../config/config.ts";
import { clusterStats } from "../console/cluster_stats.ts";
import { readConsoleHost } from "../console/console_host.ts";
import { withoutEndedSessions } from "../console/ended_sessions.ts";
import { externalEtcdClusterService } from "../datastore/external_etcd.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { createClusterService, type Datastore } from "../members/membership.ts";
import { type PrivateAddressEnv, prepareJoin } from "../members/prepare_join.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { type ReceiveWebhook, withWebhooks } from "../sources/webhook_handler.ts";
import { volumeMetricsText } from "../volumes/volume_metrics.ts";
import { readAddedSans, saveAddedSans, watchAddedSans } from "./added_sans.ts";
import type { ApiServer } from "./api_server.ts";
import { oidcSettings, readOidcClientSecret } from "./authentication.ts";
import { type CallerRoute, type CallerRoutesEnv, createCallerRoutes, withCallerClient } from "./caller_routes.ts";
import { collectClusterTraffic } from "./cluster_traffic.ts";
import { healthChecks } from "./health_checks.ts";
import { type IdentityClientFactory, identityClient } from "./identity_client.ts";
import { writeKubeconfig } from "./kubeconfig_file.ts";
import type { RequestFilters } from "./request_filters.ts";

export interface ApiPortEnv extends CallerRoutesEnv, PrivateAddressEnv {
  /** Wherry's version, such as "0.1.0". */
  readonly version: string;
  /** Loads the console's static files. If absent, the console is not served. */
  readonly consoleApp?: () => Promise<AppFiles>;
}

export interface ApiPortOptions {
  readonly api: ApiServer;
  /** The layers in front of the API: aggregation, API Priority and Fairness, and the audit log. */
  readonly requestFilters: RequestFilters;
  readonly agents: AgentApiWrappers;
  readonly datastore: Datastore;
  readonly credentials: CredentialOptions;
  readonly rpc: Rpc;
  readonly checks: CheckService;
  readonly controllerMetrics: ControllerMetrics;
  readonly upgrades?: UpgradeService | undefined;
  readonly history: HistoryService | undefined;
  readonly images: () => ImageService | undefined;
  readonly routes: readonly CallerRoute[];
  readonly receiveWebhook?: ReceiveWebhook | undefined;
}

/** Serves the API, and writes the admin kubeconfig. Throws if the port is in use. */
export async function serveApi(
  options: ApiPortOptions,
  config: Config,
  env: ApiPortEnv,
  lifecycle: Lifecycle,
): Promise<{ readonly port: number; readonly clientAs: IdentityClientFactory }> {
  const { api, requestFilters, datastore, rpc } = options;
  const { core, ca } = api;
  const { clock, disk, random, log } = env;
  const certificate = await loadCertificate(options, config, env);
  let isCreatingDefaultRoles = true;
  void api.defaultRolesReady.then(() => {
    isCreatingDefaultRoles = false;
  });
  const clientAs: IdentityClientFactory = (identity, options) =>
    identityClient(handler, identity, { signal: lifecycle.stopSignal, ...options });
  const handler: ApiHandler = createHttpHandler({
    core,
    kinds: api.kinds,
    refreshKinds: () => core.refreshKinds(),
    ...requestFilters.httpOptions,
    relay: env.httpRelay,
    random,
    authenticate: createAuthenticator(core.authentication.tokens),
    authorizer: core.authorizer,
    issuer: core.authentication,
    kubelets: rpc.kubelets,
    traffic: (isVisible) => collectClusterTraffic({ client: api.admin, kubelets: rpc.kubelets, clock }, isVisible),
    appChecks: options.checks,
    stats: clusterStats({
      ...env,
      client: api.admin,
      kubelets: rpc.kubelets,
      nodeRpc: rpc.nodeRpc,
      caPem: ca.certificatePem,
    }),
    clock,
    log: log.with({ area: "api" }),
    build: { version: env.version },
    cluster: options.agents.wrapClusterService(
      datastore.cluster === undefined
        ? externalEtcdClusterService(ca)
        : createClusterService({
            prepareJoin: prepareJoin({
              ...env,
              client: api.admin,
              config,
              servers: datastore.servers,
              nodeRpc: rpc.nodeRpc,
            }),
            store: datastore.cluster,
            config,
            client: api.admin,
            clock,
            random,
            log,
            ca,
            adminToken: api.adminToken,
            version: env.version,
            encryption: api.encryption,
          }),
    ),
    ...(options.history === undefined ? {} : { history: options.history }),
    upgrades: options.upgrades,
    images: options.images,
    runVolumeOperation: rpc.route,
    routes: withCallerClient(
      [...createCallerRoutes(api, config, env, lifecycle, clientAs), ...options.routes],
      clientAs,
    ),
    checks: healthChecks({
      store: datastore.store,
      clock,
      externalEtcdProblem: datastore.problem,
      isLoadingRoles: () => core.authorizer.loading !== undefined,
      isCreatingDefaultRoles: () => isCreatingDefaultRoles,
      stopSignal: lifecycle.stopSignal,
    }),
    metrics: async () =>
      formatPrometheusText([
        ...options.controllerMetrics.families(),
        ...api.requestMetrics.families(),
        ...requestFilters.metricFamilies(),
      ]) +
      // If the store cannot be read, omit the volume metrics instead of failing. The other metrics matter most in an
      // outage.
      (await volumeMetricsText(api.admin, env.clock).catch(() => "")),
    serializeJson: createCachingJsonSerializer(),
  });
  const { consoleApp } = env;
  const oidc = await oidcSettings(config.oidc, disk);
  const clientSecret = await readOidcClientSecret(config, disk);
  const cookieOptions = { caKeyPem: ca.privateKeyPem, clock, random };
  const sessionCookie = createSessionCookie(cookieOptions);
  const endedSessions = new EndedSessions({
    client: api.admin,
    accounts: api.accounts,
    clock,
    log: log.with({ area: "console" }),
    signal: lifecycle.stopSignal,
  });
  const handlerWithAccounts = withAccounts(handler, api.accounts, clock);
  const handlerWithConsole =
    consoleApp === undefined
      ? handlerWithAccounts
      : withConsole({
          api: handlerWithAccounts,
          accounts: api.accounts,
          endedSessions,
          log: log.with({ area: "console" }),
          loadAppFiles: consoleApp,
          address: `${urlHostOf(config.nodeIp, config.node.externalIps)}:${config.httpsListenPort}`,
          issuer: oidc && { ...oidc, clientSecret, httpClient: env.httpClient, log: log.with({ area: "console" }) },
          publicHost: () => readConsoleHost(api.admin, clock.now()).catch(() => undefined),
          isValidToken: async (token) => (await core.authentication.tokens.identityOf(token)) !== undefined,
          ...cookieOptions,
        });
  const handlerWithNodeRoutes = rpc.withRpcRoute(options.agents.wrapHandler(handlerWithConsole), handler);
  const handlerWithPublicHost = withPublicHostRestrictions(handlerWithNodeRoutes, sessionCookie);
  const listener = await env.http.listen(
    {
      address: config.bindAddress,
      dualStack: true,
      proxySocketPath: config.disable.includes("proxy") ? undefined : `${config.dataDir}/proxy/${relayedApiSocketName}`,
      port: config.httpsListenPort,
      tls: { ...certificate, clientCaPem: ca.certificatePem },
    },
    withWebhooks(
      withoutEndedSessions(handlerWithPublicHost, sessionCookie, endedSessions, clock),
      options.receiveWebhook,
    ),
  );
  lifecycle.closeFirst("https", () => listener.close(1000));
  lifecycle.trackTask(
    "certificates",
    runCertificateRenewal(
      listener,
      certificate.certificatePem,
      { ...options, admin: api.admin },
      config,
      env,
      lifecycle.stopSignal,
    ),
  );

  const localAddress = config.bindAddress === "0.0.0.0" ? "127.0.0.1" : config.bindAddress;
  const server = `https://${localAddress}:${listener.port}`;
  const kubeconfigOptions = { server, caPem: ca.certificatePem, token: api.adminToken };
  await writeKubeconfig(env, config, kubeconfigOptions);
  return { port: listener.port, clientAs };
}

/** Returns the first usable address of a CIDR, such as "10.43.0.1" for "10.43.0.0/16". */
function firstAddress(cidr: string): string {
  return formatIpv4(ipv4ToNumber(cidr.split("/")[0] ?? "") + 1);
}

interface CertificateOptions {
  readonly api: Pick<ApiServer, "ca">;
  readonly credentials: CredentialOptions;
}

/** Loads this server's certificate, and issues a new one if it expires soon or its names have changed. */
export async function loadCertificate(
  { api, credentials }: CertificateOptions,
  config: Config,
  { clock, disk, pki, http }: Env,
) {
  const { tlsSans = [], apiAddress } = config;
  const names: ServerNames = {
    nodeName: config.nodeName,
    nodeIps: [config.nodeIp, ...(http.ipv6Addresses?.() ?? [])],
    serviceIp: firstAddress(config.serviceCidr),
    clusterDomain: config.clusterDomain,
    extraNames: [
      ...tlsSans,
      ...(config.node.externalIps ?? []),
      ...(apiAddress === undefined ? [] : [apiAddress]),
      ...(await readAddedSans(disk, config.dataDir)),
    ],
  };
  return loadServerCertificate(pki, api.ca, names, { ...credentials, nowMs: clock.now() });
}

/**
 * Renews the certificate periodically, until `signal` is aborted. If `options.admin` (an API client) is given, this
 * function also watches the subject alternative names (SANs) that `wherry connect` adds, and reissues the certificate
 * as soon as they change.
 */
export async function runCertificateRenewal(
  listener: HttpListener,
  certificatePem: string,
  options: CertificateOptions & { readonly admin?: ApiServer["admin"] },
  config: Config,
  env: Env,
  signal: AbortSignal,
): Promise<void> {
  const { clock, disk, log } = env;
  let currentPem = certificatePem;
  let addedNames: readonly string[] = await readAddedSans(disk, config.dataDir);
  let sleepAbort = childAbortController(signal);
  const onNamesChanged = (names: readonly string[]) => {
    if (names.join() === addedNames.join()) return;
    addedNames = names;
    sleepAbort.abort();
  };
  const watching = options.admin && watchAddedSans(options.admin, env, onNamesChanged, signal);
  while (!signal.aborted) {
    await sleep(clock, certificateCheckIntervalMs, sleepAbort.signal);
    if (signal.aborted) break;
    if (sleepAbort.signal.aborted) sleepAbort = childAbortController(signal);
    try {
      if (watching !== undefined) await saveAddedSans(disk, config.dataDir, addedNames);
      const renewed = await loadCertificate(options, config, env);
      if (renewed.certificatePem === currentPem) continue;
      listener.replaceCertificate(renewed);
      currentPem = renewed.certificatePem;
      log.info("renewed the API server's certificate", { area: "api" });
    } catch (error) {
      log.warn("cannot renew the API server's certificate; retrying", { area: "api", error: describeError(error) });
    }
  }
  await watching;
}
