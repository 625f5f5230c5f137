import type { UpgradeService } from "../../cluster/upgrade/status.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpRelay, Peer } from "../../env/http.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { ClusterTraffic } from "../../wherry_api/metrics/traffic_report.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { Aggregator } from "../aggregation/aggregator.ts";
import type { Auditor } from "../audit/audit.ts";
import type { Authentication } from "../authentication/authentication.ts";
import type { Authorizer } from "../authorization.ts";
import type { CheckService } from "../check_service.ts";
import type { ClusterService } from "../cluster_service.ts";
import type { ApiCore, Identity, JsonSerializer } from "../core.ts";
import type { FlowControl } from "../flowcontrol/flow_control.ts";
import type { HistoryService } from "../history_service.ts";
import type { ImageService } from "../image_service.ts";
import type { StatsService } from "../stats_service.ts";
import type { RunNodeOperation } from "../volume_service.ts";
import type { WorkThrottle } from "../work_throttle.ts";
import type { Authenticator } from "./authentication.ts";
import type { HealthCheck } from "./health.ts";
import type { BuildInfo } from "./version.ts";

export interface AuthenticatedRoute {
  /** A Hono pattern, such as "/wherry/v1/deploy/:action". */
  readonly path: string;
  handle(request: Request, identity: Identity, peer: Peer): Response | Promise<Response>;
}

/** The dependencies of the HTTP handler. */
export interface HttpOptions {
  /** Executes resource requests, independently of HTTP. */
  readonly core: ApiCore;
  readonly kinds: KindRegistry;
  /** Updates `kinds` from the stored CustomResourceDefinitions. Throws if the store is unavailable. */
  readonly refreshKinds?: () => Promise<void>;
  readonly authenticate: Authenticator;
  /** Authorizes requests that do not go through `core`, such as pod logs and streams. */
  readonly authorizer: Authorizer;
  /** Looks up the kubelet of a node. */
  readonly kubelets: KubeletLookup;
  /**
   * Reads the pod for a log or stream request, in a way that works even while this server's disk is full. If this
   * option is absent, the pod is read through `core`.
   */
  readonly readPod?: (namespace: string, name: string) => Promise<unknown>;
  /** API Priority and Fairness. If it is absent, requests are never queued. */
  readonly flowControl?: FlowControl;
  /** Writes the audit log. Absent if auditing is off. */
  readonly audit?: Auditor;
  /** Serves aggregated APIs. If it is absent, no aggregated API is available. */
  readonly aggregator?: Aggregator;
  /** Sends requests to pods, Services and extension servers. */
  readonly relay: HttpRelay;
  /**
   * The issuer URL and keys of ServiceAccount tokens. The URL and the public keys are published, so that external
   * services can verify the tokens.
   */
  readonly issuer?: Pick<Authentication, "issuer" | "keys">;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly build: BuildInfo;
  /** Handles cluster joins, membership and backups. If it is absent, those routes return 404. */
  readonly cluster?: ClusterService;
  /** Provides past Events. If it is absent, Events are not available after they expire. */
  readonly history?: HistoryService;
  /** Returns the image service of this server's node, once the node is running. */
  readonly images?: () => ImageService | undefined;
  readonly upgrades?: UpgradeService | undefined;
  /** Runs an operation on the volumes of any node. */
  readonly runVolumeOperation?: RunNodeOperation;
  /**
   * Returns traffic statistics for the pods in the namespaces that `isVisible` accepts. If it is absent, the traffic
   * route returns 404.
   */
  readonly traffic?: (isVisible: (namespace: string) => boolean) => Promise<ClusterTraffic>;
  /** Checks domains and ports. If it is absent, their routes return 404. */
  readonly appChecks?: CheckService;
  /** Provides forecasts and time series. If it is absent, their routes return 404. */
  readonly stats?: StatsService;
  /**
   * Routes that other modules add. Their handlers are called for any authenticated user, and must do their own
   * authorization.
   */
  readonly routes?: readonly AuthenticatedRoute[];
  /** The checks of /readyz and /livez. */
  readonly checks?: readonly HealthCheck[];
  /** More lines for /metrics, in Prometheus' text format. */
  readonly metrics?: () => string | Promise<string>;
  /** A serializer that caches the JSON of shared objects. By default, each response is serialized separately. */
  readonly serializeJson?: JsonSerializer;
}

/** The options, and the state that all requests share. */
export interface HttpContext extends HttpOptions {
  /** Ensures that only one large request body is decoded at a time. */
  readonly throttle: WorkThrottle;
}
