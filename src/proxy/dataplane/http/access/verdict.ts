import type { HttpHeaderChange } from "../../../../ingress/http_state.ts";
import { errorPage, type LocalResponse } from "../error_pages.ts";
import type { Client, ClientRequest } from "../interfaces.ts";
import type { Headers } from "../messages/head.ts";
import type { LiveRoute } from "../routing/live_route.ts";
import type { Match } from "../routing/route_table.ts";

/** A request that an access filter, such as authentication or a rate limit, must allow or deny. */
export interface AccessRequest {
  readonly client: Client;
  readonly request: ClientRequest;
  readonly match: Match<LiveRoute>;
  /** Among Traefik's middlewares, returns the request as the backend would get it so far. */
  readonly changed?: () => ClientRequest;
}

export interface AccessVerdict {
  /** If present, the request is denied and the client gets this response. */
  readonly denial?: LocalResponse;
  readonly requestChange?: HttpHeaderChange;
  readonly responseChange?: HttpHeaderChange;
  /** Called once, when the request completes. */
  readonly release?: () => void;
}

export const allowed: AccessVerdict = {};

export function denied(status: number, headers: Headers = []): AccessVerdict {
  const page = errorPage(status);
  return { denial: headers.length === 0 ? page : { ...page, headers: [...page.headers, ...headers] } };
}

/** Returns all values of a header. `name` must be in lower case. */
export function headerValues(headers: Headers, name: string): string[] {
  return headers.filter((_, at) => at % 2 === 1 && headers[at - 1]?.toLowerCase() === name);
}
