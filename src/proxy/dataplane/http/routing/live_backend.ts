import type { HttpBackend } from "../../../../ingress/http_state.ts";
import type { Balancer } from "../../../balancer.ts";
import type { Endpoint } from "../upstream/endpoints.ts";

/** A backend and its current endpoints. */
export interface LiveBackend {
  readonly config: HttpBackend;
  readonly balancer: Balancer<Endpoint>;
}
