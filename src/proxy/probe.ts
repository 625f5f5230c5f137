/** The requests that the proxy process sends to check a domain. They appear in neither its log nor its metrics. */

export type Probe = RouteProbe | PodProbe | PortProbe;

/** Requests `path` from a backend of a route in the proxy's own table, and follows redirects within the app. */
export interface RouteProbe {
  readonly type: "route";
  readonly port: number;
  /** The name of the host's table, which may be a wildcard or empty. */
  readonly host: string;
  readonly routeKey: string;
  readonly backendKey: string;
  readonly path: string;
  /** The node's IP, which the backend is told is the client's. Apps grant privileges to 127.0.0.1. */
  readonly address: string;
  /** The app's other domains, to which a redirect is followed. */
  readonly siblings?: readonly Pick<RouteProbe, "host" | "backendKey">[];
  /** A pod that gets the requests for these backends in place of their endpoints. */
  readonly candidate?: readonly { readonly backendKey: string; readonly address: string; readonly port: number }[];
}

/** Requests `path` from a pod of an app that has no route. It follows no redirect. */
export interface PodProbe {
  readonly type: "pod";
  readonly address: string;
  readonly port: number;
  readonly host: string;
  readonly path: string;
}

/** Fetches a token from a listener of the proxy through the node's IP, as a visitor would reach it. */
export interface PortProbe {
  readonly type: "port";
  readonly port: number;
  readonly address: string;
}

export const probeOutcomes = [
  "response",
  "connectionFailed",
  "notHttp",
  "timeout",
  "loop",
  "loginFailed",
  "foreign",
  "unknown",
] as const;

export interface ProbeResult {
  /**
   * "loop" means that the redirects do not end. "loginFailed" means that the route's login service accepts no
   * connection. "foreign" means that another program answered a `PortProbe`. "unknown" means that nothing was learned.
   */
  readonly outcome: (typeof probeOutcomes)[number];
  readonly status?: number;
  /** The number of redirects that were followed. */
  readonly redirects?: number;
  /** The backend that got the last request. Set only if a redirect was followed. */
  readonly lastBackendKey?: string;
  /** The hostname of a redirect that was not followed. */
  readonly redirectsTo?: string;
  /**
   * Confirms that `candidate` was used, because a proxy before 0.4.0 ignores it, and may run until it is taken over.
   */
  readonly isOfCandidate?: true;
  /** The route's recent requests from visitors. */
  readonly traffic?: { readonly requests: number; readonly failures: number };
}

export const probeTimeoutMs = 10_000;
