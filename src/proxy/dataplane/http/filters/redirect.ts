import type { HttpFilter } from "../../../../ingress/http_state.ts";
import type { LocalResponse } from "../error_pages.ts";
import type { ClientRequest, PublicListener } from "../interfaces.ts";
import type { Match } from "../routing/route_table.ts";
import { rewriteTarget } from "./path_change.ts";

type Redirect = Extract<HttpFilter, { type: "redirect" }>;

const defaultPorts: Readonly<Record<string, number>> = { http: 80, https: 443 };

/** Builds the response of a redirect filter. The port is omitted if it is the scheme's default. */
export function redirectResponse(
  redirect: Redirect,
  request: ClientRequest,
  publicListener: PublicListener,
  match: Match<unknown>,
): LocalResponse {
  const scheme = redirect.scheme ?? (publicListener.isSecure ? "https" : "http");
  // If the redirect specifies a scheme but no port, use that scheme's default port.
  const port = redirect.port ?? (redirect.scheme === undefined ? publicListener.port : defaultPorts[scheme]);
  const portSuffix = port === defaultPorts[scheme] ? "" : `:${port}`;
  const target = redirect.path === undefined ? request.target : rewriteTarget(redirect.path, request.target, match);
  return {
    status: redirect.status,
    headers: ["location", `${scheme}://${redirect.host ?? request.host}${portSuffix}${target}`],
    body: "",
  };
}
