import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { type AuthVariable, expandVariables } from "../../../../ingress/auth_variables.ts";
import { forwardedHeaders } from "../forwarded.ts";
import type { Headers } from "../message_head.ts";
import { basicCredentials } from "./basic_auth.ts";
import { type AccessRequest, headerValues } from "./verdict.ts";

/** Percent-encodes the matches of `unsafe` in a string that has one character per byte. */
export const percentEncode = (bytes: string, unsafe: RegExp): string =>
  bytes.replace(unsafe, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);

const toBytes = (text: string): string => Buffer.from(text).toString("latin1");

/** The values of nginx variables for one request. Like header values, they have one character per byte. */
export class RequestVariables {
  /** The request's headers as a backend would get them, so that only trusted proxies set the scheme and the host. */
  readonly forwarded: Headers;
  readonly #access: AccessRequest;

  constructor(access: AccessRequest) {
    this.#access = access;
    this.forwarded = forwardedHeaders(access.client, access.request, () => randomBytes(16).toString("hex"));
  }

  expand(template: string): string {
    return expandVariables(toBytes(template), (name) => this.get(name));
  }

  /** For a request target or a Location header. */
  expandUrl(template: string): string {
    // $uri is decoded, and no variable but the request's own target may start a query or a fragment.
    const encoded = (name: AuthVariable) => {
      if (["request_uri", "is_args", "args", "query_string"].includes(name)) return this.get(name);
      return percentEncode(this.get(name), name === "uri" ? /[%?#&]/g : /[?#&]/g);
    };
    return percentEncode(expandVariables(toBytes(template), encoded), /[^!-~]/g);
  }

  get(name: AuthVariable): string {
    const { client, request, match } = this.#access;
    const query = request.target.replace(/^[^?]*\??/, "");
    switch (name) {
      case "host":
        return request.host;
      case "http_host":
        return request.authority;
      case "best_http_host":
        return this.#header("x-forwarded-host");
      case "scheme":
      case "pass_access_scheme":
        return this.#header("x-forwarded-proto");
      case "server_port":
      case "pass_port":
      case "pass_server_port":
        return this.#header("x-forwarded-port");
      case "req_id":
      case "request_id":
        return this.#header("x-request-id");
      case "remote_addr":
        return client.address();
      case "proxy_add_x_forwarded_for":
        return [...headerValues(request.headers, "x-forwarded-for"), client.address()].join(", ");
      case "remote_user":
        return toBytes(basicCredentials(this.#header("authorization"))?.user ?? "");
      case "request_method":
        return request.method;
      case "request_uri":
        return request.target;
      case "escaped_request_uri":
        return percentEncode(request.target, /[^\w.~-]/g);
      case "uri":
        return match.path;
      case "args":
      case "query_string":
        return query;
      case "is_args":
        return query === "" ? "" : "?";
      default: {
        const key = name.slice(name.indexOf("_") + 1);
        if (name.startsWith("arg_")) return pairValue(query.split("&"), key);
        const cookies = headerValues(request.headers, "cookie").join("; ");
        if (name.startsWith("cookie_")) return pairValue(cookies.split(/; */), key);
        return key === "cookie" ? cookies : headerValues(request.headers, key.replaceAll("_", "-")).join(", ");
      }
    }
  }

  #header(name: string): string {
    return headerValues(this.forwarded, name).join(", ");
  }
}

function pairValue(pairs: readonly string[], name: string): string {
  return pairs.find((pair) => pair.toLowerCase().startsWith(`${name}=`))?.slice(name.length + 1) ?? "";
}
