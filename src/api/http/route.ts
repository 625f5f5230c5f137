/** The types of the handlers that are registered with Hono. */
import type { Context } from "hono";
import type { Identity } from "../core.ts";
import type { RequestContext } from "./request_context.ts";

export interface HonoEnv {
  Bindings: RequestContext;
}
export type Route = (context: Context<HonoEnv>) => Response | Promise<Response>;
export type AuthenticatedHandler = (context: Context<HonoEnv>, identity: Identity) => Response | Promise<Response>;
