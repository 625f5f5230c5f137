import type { Clock } from "../../env/clock.ts";
import type { HttpRelay, Peer } from "../../env/http.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { ClusterTraffic } from "../../kinds/metrics/traffic_report.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { UpgradeService } from "../../upgrade/status.ts";
import type { Aggregator } from "../aggregation/aggregator.ts";
import type { Audit } from "../audit/audit.ts";
import type { Authentication } from "../authentication/authentication.ts";
import type { Authorizer } from "../authorization.ts";
import type { ClusterService } from "../cluster_service.ts";
import type { ApiCore, Identity, JsonBytes } from "../core.ts";
import type { FlowControl } from "../flowcontrol/flow_control.ts";
import type { HistoryService } from "../history_service.ts";
import type { ImageService } from "../image_service.ts";
import type { KubeletDirectory } from "../kubelet_link.ts";
import type { StatsService } from "../stats_service.ts";
import type { VolumeService } from "../volume_service.ts";
import type { WorkThrottle } from "../work_throttle.ts";
import type { Authenticator } from "./authentication.ts";
import type { HealthCheck } from "./health.ts";
import type { BuildInfo } from "./version.ts";

export interface SignedInRoute {
  /** A Hono pattern, such as "/wherry/v1/deploy/:action". */
  readonly path: string;
  handle(request: Request, identity: Identity, peer: Peer): Response | Promise<Response>;
}

/** What the HTTP face is made of. Everything behind it is injected. */
export interface HttpOptions {
  readonly core: ApiCore;
  readonly kinds: KindRegistry;
  /** Brings `kinds` up to date with the definitions of custom resources; absent where there are none. Rejects when the store does not answer. */
  readonly refreshKinds?: () => Promise<void>;
  readonly authenticate: Authenticator;
  /** For what HTTP does without the core: logs and streams of pods. */
  readonly authorizer: Authorizer;
  readonly kubelets: KubeletDirectory;
  /** Finds the pod for logs and streams, even while this server's disk is full. Default: through `core`. */
  readonly readPod?: (namespace: string, name: string) => Promise<unknown>;
  /** Absent: every request is served at once. */
  readonly flowControl?: FlowControl;
  /** Absent: there is no audit log. */
  readonly audit?: Audit;
  /** Absent: no other server adds to this API. */
  readonly aggregator?: Aggregator;
  /** To pods, Services and extension servers. */
  readonly relay: HttpRelay;
  /** Of ServiceAccount tokens, for those who check them elsewhere. */
  readonly issuer?: Pick<Authentication, "issuer" | "keys">;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly build: BuildInfo;
  /** Absent where the store is nobody's cluster. */
  readonly cluster?: ClusterService;
  /** Absent: nothing is kept longer than Events live. */
  readonly history?: HistoryService;
  /** Of this server's node, once it runs. */
  readonly images?: () => ImageService | undefined;
  readonly upgrades?: UpgradeService | undefined;
  /** Runs an operation on the volumes of any node. */
  readonly volumes?: VolumeService;
  /** Who calls whom, of the pods in namespaces that are seen. Absent: nobody counts. */
  readonly traffic?: (isSeen: (namespace: string) => boolean) => Promise<ClusterTraffic>;
  /** Absent: nobody keeps one. */
  readonly stats?: StatsService;
  /** Routes of other modules. They get every authenticated request, and authorize it themselves. */
  readonly routes?: readonly SignedInRoute[];
  /** Conditions of /readyz and /livez. */
  readonly checks?: readonly HealthCheck[];
  /** More lines for /metrics, in Prometheus' text format. */
  readonly metrics?: () => string | Promise<string>;
  /** JSON of an object that many receive, made once. Default: made each time. */
  readonly jsonBytes?: JsonBytes;
}

/** What serves a request: the options, and what all requests share. */
export interface HttpContext extends HttpOptions {
  /** Of long bodies. */
  readonly throttle: WorkThrottle;
}
