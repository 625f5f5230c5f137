/** The types of the handlers that are registered with Hono. */
import type { Context } from "hono";
import type { Identity } from "../core.ts";
import type { RequestContext } from "./request_context.ts";

export interface Bindings {
  Bindings: RequestContext;
}
export type Route = (context: Context<Bindings>) => Response | Promise<Response>;
export type AuthenticatedRoute = (context: Context<Bindings>, identity: Identity) => Response | Promise<Response>;
