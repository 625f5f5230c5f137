import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { type AuthVariable, expandVariables } from "../../../../ingress/auth_variables.ts";
import type { HttpVariable } from "../../../../ingress/http_nginx.ts";
import { forwardedHeaders } from "../filters/forwarded.ts";
import type { Headers } from "../messages/head.ts";
import { expandTemplate } from "../routing/nginx_variables.ts";
import { basicCredentials } from "./basic_auth.ts";
import { type AccessRequest, headerValues } from "./verdict.ts";

/** Percent-encodes the matches of `unsafe` in a string that has one character per byte. */
const percentEncode = (bytes: string, unsafe: RegExp): string =>
  bytes.replace(unsafe, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);

const toByteString = (text: string): string => Buffer.from(text).toString("latin1");

/** The values of nginx variables for one request. Like header values, they have one character per byte. */
export class RequestVariables {
  /** The request's headers as they would be forwarded to a backend. Their X-Forwarded-* values cannot be forged. */
  readonly forwardedHeaders: Headers;
  readonly #accessRequest: AccessRequest;

  constructor(accessRequest: AccessRequest) {
    this.#accessRequest = accessRequest;
    this.forwardedHeaders = forwardedHeaders(accessRequest.client, accessRequest.request, () =>
      randomBytes(16).toString("hex"),
    );
  }

  expand(template: string): string {
    return expandVariables(toByteString(template), (name) => this.get(name));
  }

  /** Expands a template for a request target or a Location header, percent-encoding unsafe characters. */
  expandUrl(template: string): string {
    // In each variable's value, encode "?", "#" and "&", so that the value cannot add a query, a parameter or a
    // fragment to the URL. There are two special cases:
    // - Variables such as $request_uri and $args are meant to pass on the query, so they keep those characters.
    // - $uri holds a decoded path, so "%" is also encoded in its value.
    const encodedValueOf = (name: AuthVariable) => {
      if (["request_uri", "is_args", "args", "query_string"].includes(name)) return this.get(name);
      return percentEncode(this.get(name), name === "uri" ? /[%?#&]/g : /[?#&]/g);
    };
    return percentEncode(expandVariables(toByteString(template), encodedValueOf), /[^!-~]/g);
  }

  get(name: AuthVariable): string {
    const { client, request } = this.#accessRequest;
    switch (name) {
      case "best_http_host":
        return this.#header("x-forwarded-host");
      case "req_id":
      case "request_id":
        return this.#header("x-request-id");
      case "proxy_add_x_forwarded_for":
        return [...headerValues(request.headers, "x-forwarded-for"), client.address()].join(", ");
      case "remote_user":
        return toByteString(basicCredentials(request)?.user ?? "");
      case "escaped_request_uri":
        return percentEncode(request.target, /[^\w.~-]/g);
      case "pass_access_scheme":
        return this.get("scheme");
      case "pass_port":
      case "pass_server_port":
        return this.get("server_port");
      case "query_string":
        return this.get("args");
      case "args":
      case "host":
      case "http_host":
      case "is_args":
      case "remote_addr":
      case "request_method":
      case "request_uri":
      case "scheme":
      case "server_port":
      case "uri":
        return expandTemplate([{ variable: name }], this.#accessRequest);
      default:
        return expandTemplate([parsePrefixedVariable(name)], this.#accessRequest);
    }
  }

  #header(name: string): string {
    return headerValues(this.forwardedHeaders, name).join(", ");
  }
}

/** Parses a variable of the form `http_NAME`, `arg_NAME` or `cookie_NAME`. */
function parsePrefixedVariable(variable: string): HttpVariable {
  const name = variable.slice(variable.indexOf("_") + 1);
  if (variable.startsWith("http_")) return { variable: "header", name: name.replaceAll("_", "-") };
  return { variable: variable.startsWith("arg_") ? "arg" : "cookie", name };
}
