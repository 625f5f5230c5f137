/** GET returns `{ items: ClosedRoute[] }` for all namespaces, or for the one in `?namespace=`. */
export const closedRoutesPath = "/wherry/v1/closed-routes";

/** An Ingress that fails closed: it returns 503 because Wherry cannot enforce its access control. */
export interface ClosedRoute {
  /** Set only for an IngressRoute. */
  readonly kind?: string;
  /** The namespace and name of the Ingress. */
  readonly namespace: string;
  readonly name: string;
  /** The names of the Services that the Ingress routes to. */
  readonly services: readonly string[];
  /** The message of the Ingress's Event, which gives the cause and the fix. */
  readonly message: string;
  /** Its two parts, if it has advice. */
  readonly cause?: string | undefined;
  readonly advice?: string | undefined;
}
