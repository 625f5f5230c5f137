import type { HttpTemplate, HttpVariable } from "../../../../ingress/http_nginx.ts";
import type { Client, ClientRequest } from "../interfaces.ts";
import { cookieValue } from "./cookies.ts";
import { queryOf, utf8ByteString } from "./request_path.ts";
import { headerValue, type Match } from "./route_table.ts";

/** The request data from which nginx variables, such as $host and $1, get their values. */
export interface RequestContext {
  readonly client: Client;
  readonly request: ClientRequest;
  readonly match: Match<unknown>;
}

/**
 * Replaces the nginx variables in a template with their values, after passing each value through `encode`. Returns a
 * byte string, in which each character stands for one byte.
 */
export function expandTemplate(
  template: HttpTemplate,
  context: RequestContext,
  encode: (value: string, variable: HttpVariable) => string = (value) => value,
): string {
  let text = "";
  for (const part of template)
    text += typeof part === "string" ? utf8ByteString(part) : encode(variableValue(part, context) ?? "", part);
  return text;
}

function variableValue(part: HttpVariable, { client, request, match }: RequestContext): string | undefined {
  switch (part.variable) {
    case "capture":
      return match.captures[part.group];
    case "header":
      return headerValue(request.headers, part.name);
    case "cookie":
      return cookieValue(request.headers, part.name);
    case "arg":
      return queryOf(request.target)
        .split("&")
        .find((pair) => pair.toLowerCase().startsWith(`${part.name}=`))
        ?.slice(part.name.length + 1);
    case "uri":
      return match.path;
    case "request_uri":
      return request.target;
    case "args":
      return queryOf(request.target);
    case "is_args":
      return queryOf(request.target) === "" ? "" : "?";
    case "scheme":
      return client.publicListener.isSecure ? "https" : "http";
    case "host":
      return request.host;
    case "http_host":
      return request.authority;
    case "host_port":
      return /:\d+$/.exec(request.authority)?.[0];
    case "server_port":
      return client.publicListener.portText;
    case "remote_addr":
      return client.address();
    case "request_method":
      return request.method;
  }
}
