import type { HttpFilter } from "../../../../ingress/http_state.ts";
import type { LocalResponse } from "../error_pages.ts";
import type { ClientRequest, PublicListener } from "../interfaces.ts";
import type { Match } from "../routing/route_table.ts";
import { rewriteTarget } from "./path_change.ts";

type Redirect = Extract<HttpFilter, { type: "redirect" }>;

const defaultPorts: Readonly<Record<string, number>> = { http: 80, https: 443 };

/** Builds the response of a redirect filter. The port is omitted if it is the scheme's default. */
export function redirectResponse(
  to: Redirect,
  request: ClientRequest,
  publicListener: PublicListener,
  match: Match<unknown>,
): LocalResponse {
  const scheme = to.scheme ?? (publicListener.isSecure ? "https" : "http");
  // If the scheme changes, the port defaults to that scheme's default port.
  const port = to.port ?? (to.scheme === undefined ? publicListener.port : defaultPorts[scheme]);
  const portSuffix = port === defaultPorts[scheme] ? "" : `:${port}`;
  const target = to.path === undefined ? request.target : rewriteTarget(to.path, request.target, match);
  return {
    status: to.status,
    headers: ["location", `${scheme}://${to.host ?? request.host}${portSuffix}${target}`],
    body: "",
  };
}
