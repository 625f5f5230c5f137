/**
 * Sets up the layers that a request passes before it reaches the API: aggregation, API Priority and Fairness, and the
 * audit log.
 */

import { Aggregator } from "../../api/aggregation/aggregator.ts";
import {
  type Availability,
  checkExtensionServer,
  type ExtensionOptions,
  fetchExtensionJson,
} from "../../api/aggregation/extension_server.ts";
import type { Auditor } from "../../api/audit/audit.ts";
import type { CredentialOptions } from "../../api/credentials.ts";
import { FlowControl } from "../../api/flowcontrol/flow_control.ts";
import type { HttpOptions } from "../../api/http/options.ts";
import { Informers } from "../../client/informers.ts";
import type { Env } from "../../env/env.ts";
import { type APIService, apiServiceKind } from "../../kinds/apiregistration/api_service.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { flowSchemaKind } from "../../kinds/flowcontrol/flow_schema.ts";
import { priorityLevelConfigurationKind } from "../../kinds/flowcontrol/priority_level_configuration.ts";
import type { Observed } from "../../kinds/kind.ts";
import { Counter } from "../../lib/prometheus_metrics.ts";
import type { MetricFamily } from "../../lib/prometheus_text.ts";
import type { Store } from "../../store/store.ts";
import type { Config } from "../config/config.ts";
import type { ApiServer } from "./api_server.ts";
import { openAudit } from "./audit.ts";
import { createFrontProxyCertificateLoader, publishFrontProxyConfigMap } from "./front_proxy.ts";

export interface RequestFilters {
  /** The options to pass to `createHttpHandler`. */
  readonly httpOptions: {
    readonly aggregator: Aggregator;
    readonly flowControl: FlowControl;
    readonly audit?: Auditor;
  } & Required<Pick<HttpOptions, "readPod">>;
  /** Checks whether an APIService's extension server is available. The APIService controller calls this. */
  checkExtension(apiService: Observed<APIService>): Promise<Availability>;
  /**
   * Sends a GET request for `path` to the extension server that serves it. Returns undefined if there is no such
   * server. Autoscalers use this to read metrics.
   */
  getFromExtensionServer(path: string): Promise<unknown>;
  /** Prometheus metrics on the availability of APIServices. */
  metricFamilies(): readonly MetricFamily[];
  /** Flushes the audit log. */
  close(): Promise<void>;
}

export interface RequestFiltersOptions {
  readonly api: Pick<ApiServer, "core" | "kinds" | "cipher" | "admin" | "ca">;
  readonly store: Store;
  readonly credentials: CredentialOptions;
}

/**
 * Creates the filters. Their informers stop when `signal` is aborted. Throws ConfigError if the audit policy is
 * invalid.
 */
export async function createRequestFilters(
  { api, store, credentials }: RequestFiltersOptions,
  config: Pick<Config, "audit">,
  env: Env,
  signal: AbortSignal,
): Promise<RequestFilters> {
  const { clock, random, log, pki } = env;
  const { core, cipher, admin: client } = api;
  await publishFrontProxyConfigMap(store, cipher, pki, client, api.ca.certificatePem);
  const auditing = config.audit === undefined ? undefined : await openAudit(config.audit, core, env);

  // Cache the objects that are needed to route and classify every request.
  const informers = new Informers({ client, clock, random, log });
  const apiServices = informers.of(apiServiceKind);
  const flowSchemas = informers.of(flowSchemaKind);
  const priorityLevels = informers.of(priorityLevelConfigurationKind);
  const flowControl = new FlowControl({
    clock,
    flowSchemas: () => flowSchemas.list(),
    priorityLevels: () => priorityLevels.list(),
  });
  const onFlowConfigChange = () => flowControl.invalidateSchemas();
  flowSchemas.on({ add: onFlowConfigChange, update: onFlowConfigChange, delete: onFlowConfigChange });
  priorityLevels.on({ add: onFlowConfigChange, update: onFlowConfigChange, delete: onFlowConfigChange });
  /** Tells the kind registry which group versions are served by extension servers instead of the built-in API. */
  const syncAggregatedGroupVersions = () => {
    const extensionServices = apiServices.list().filter(({ spec }) => spec.service);
    api.kinds.setExtensionApiVersions(new Set(extensionServices.map(({ spec }) => `${spec.group}/${spec.version}`)));
  };
  const unavailableCount = new Counter(
    "aggregator_unavailable_apiservice_total",
    "Counter of APIServices which are marked as unavailable broken down by APIService name and reason.",
  );
  const availableConditionOf = ({ status }: Observed<APIService>) =>
    status.conditions?.find(({ type }) => type === "Available");
  apiServices.on({
    add: syncAggregatedGroupVersions,
    update: (apiService, before) => {
      syncAggregatedGroupVersions();
      const { status, reason = "" } = availableConditionOf(apiService) ?? {};
      if (status === "False" && availableConditionOf(before)?.status !== "False")
        unavailableCount.add({ name: apiService.metadata.name, reason });
    },
    delete: syncAggregatedGroupVersions,
  });
  informers.start(signal);

  const extensions: ExtensionOptions = {
    core,
    relay: env.httpRelay,
    random,
    clock,
    credentials: createFrontProxyCertificateLoader(store, cipher, { ...credentials, pki, clock }),
  };
  const aggregator = new Aggregator({ ...extensions, apiServices: () => apiServices.list() });
  return {
    httpOptions: {
      aggregator,
      flowControl,
      readPod: (namespace, name) => client.get(podKind, { namespace, name }),
      ...(auditing === undefined ? {} : { audit: auditing.audit }),
    },
    metricFamilies: () => [
      {
        name: "aggregator_unavailable_apiservice",
        type: "gauge",
        help: "Gauge of APIServices which are marked as unavailable broken down by APIService name.",
        samples: apiServices.list().map((apiService) => ({
          labels: { name: apiService.metadata.name },
          value: availableConditionOf(apiService)?.status === "False" ? 1 : 0,
        })),
      },
      unavailableCount.family(),
    ],
    checkExtension: (apiService) => checkExtensionServer(extensions, apiService),
    async getFromExtensionServer(path) {
      const [, , group = "", version = ""] = path.split("/");
      const apiService = aggregator.find(group, version);
      return apiService && fetchExtensionJson(extensions, apiService, path);
    },
    close: async () => auditing?.file.close(),
  };
}
