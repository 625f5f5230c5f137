import { accessFilterTypes, type HttpAccessFilter } from "../../../../ingress/http_access.ts";
import type { HttpBackend, HttpFilter, HttpHeaderChange } from "../../../../ingress/http_state.ts";
import type { Compress, MiddlewareFilter } from "../../../../ingress/http_traefik.ts";
import { errorPage, type LocalResponse } from "../error_pages.ts";
import type { Client, ClientRequest } from "../interfaces.ts";
import type { Headers } from "../messages/fields.ts";
import { nginxCorsOutcome } from "../routing/nginx_cors.ts";
import { nginxRedirectResponse, nginxRewriteTarget } from "../routing/nginx_rewrite.ts";
import { expandTemplate } from "../routing/nginx_variables.ts";
import { encodeUnprintable } from "../routing/request_path.ts";
import { headerValue, type Match } from "../routing/route_table.ts";
import { corsOutcome } from "./cors.ts";
import { changeRequestHeaders } from "./header_change.ts";
import { middlewareOutcome } from "./middlewares.ts";
import { rewriteTarget } from "./path_change.ts";
import { mayLoop, redirectResponse } from "./redirect.ts";

const isAccessFilter = (filter: HttpFilter): filter is HttpAccessFilter => accessFilterTypes.includes(filter.type);

/**
 * Applies a route's filters to one request, and collects their effects: rewrites, header changes, mirrors or a local
 * response.
 */
export class RequestPlan {
  target: string;
  authority: string;
  /** A local response that is sent instead of forwarding the request. */
  response: LocalResponse | undefined;
  readonly requestChanges: HttpHeaderChange[] = [];
  readonly responseChanges: HttpHeaderChange[] = [];
  readonly mirrors: HttpBackend[] = [];
  compression: readonly Compress[] | undefined;
  /** Whether the route has Traefik's middlewares, which start with a "sanitizeRequest" filter. */
  hasMiddlewares = false;
  readonly #forwardedHeaders: () => Headers;
  readonly #client: Client;
  readonly #request: ClientRequest;
  readonly #match: Match<unknown>;
  readonly #random: () => number;

  constructor(
    client: Client,
    request: ClientRequest,
    match: Match<unknown>,
    random: () => number,
    forwardedHeaders = () => request.headers,
  ) {
    this.#forwardedHeaders = forwardedHeaders;
    this.target = request.target;
    this.authority = request.authority;
    this.#client = client;
    this.#request = request;
    this.#match = match;
    this.#random = random;
  }

  /**
   * Applies the filters in order, starting at index `from`, until a filter produces a response. Access filters (such as
   * authentication) may be asynchronous, so this method stops at such a filter and returns it. The caller runs that
   * filter and then resumes at `nextIndex`.
   */
  applyFilters(
    filters: readonly HttpFilter[],
    from = 0,
  ): { readonly accessFilter: HttpAccessFilter; readonly nextIndex: number } | undefined {
    for (let at = from; at < filters.length && this.response === undefined; at++) {
      const filter = filters[at];
      if (filter === undefined) continue;
      if (isAccessFilter(filter)) return { accessFilter: filter, nextIndex: at + 1 };
      this.#apply(filter);
    }
    return undefined;
  }

  /** The headers for the backend, with the changes so far. */
  headers(): Headers {
    return this.requestChanges.reduce<Headers>(changeRequestHeaders, this.#forwardedHeaders());
  }

  #apply(filter: Exclude<HttpFilter, HttpAccessFilter>): void {
    const request = this.#request;
    const client = this.#client;
    const match = this.#match;
    switch (filter.type) {
      case "requestHeaders":
        this.requestChanges.push(filter.change);
        break;
      case "responseHeaders":
        this.responseChanges.push(filter.change);
        break;
      case "redirect":
        if (mayLoop(filter, request)) break;
        this.response = redirectResponse(filter, request, client.publicListener, match);
        break;
      case "rewrite":
        if (filter.host !== undefined) this.authority = filter.host;
        if (filter.path !== undefined) this.target = rewriteTarget(filter.path, this.target, match);
        break;
      case "mirror":
        if (filter.percent === undefined || this.#random() * 100 < filter.percent) this.mirrors.push(filter.backend);
        break;
      case "nginxRewrite": {
        const target = nginxRewriteTarget(filter, { client, request, match });
        if (target === undefined) this.response = errorPage(400);
        else this.target = target;
        break;
      }
      case "nginxRedirect":
        this.response = nginxRedirectResponse(filter, { client, request, match });
        break;
      case "nginxRequestHeader":
        this.#setHeader(filter.name, expandTemplate(filter.value, { client, request, match }, encodeUnprintable));
        break;
      case "cors":
      case "nginxCors": {
        const { response, change } =
          filter.type === "cors" ? corsOutcome(filter, request) : nginxCorsOutcome(filter, request);
        this.response = response;
        if (change !== undefined) this.responseChanges.push(change);
        break;
      }
      // An "answer" filter sends a fixed response.
      case "answer":
        this.response = {
          status: filter.status,
          headers: ["content-type", filter.contentType ?? "text/plain; charset=utf-8"],
          body: filter.body ?? "",
        };
        break;
      default:
        this.#applyMiddleware(filter);
    }
  }

  #applyMiddleware(filter: MiddlewareFilter): void {
    const { target, response, requestChange, responseChange, compression } = middlewareOutcome(filter, {
      original: this.#request,
      target: this.target,
      authority: this.authority,
      isSecure: this.#client.publicListener.isSecure,
      header: (name) => headerValue(this.headers(), name),
    });
    this.hasMiddlewares = true;
    this.target = target ?? this.target;
    this.response = response;
    if (compression !== undefined) this.compression = [...(this.compression ?? []), compression];
    if (requestChange !== undefined) this.requestChanges.push(requestChange);
    if (responseChange !== undefined) this.responseChanges.unshift(responseChange);
  }

  #setHeader(name: string, value: string): void {
    if (name === "host") this.authority = value || this.authority;
    else this.requestChanges.push(value === "" ? { remove: [name] } : { set: [{ name, value }] });
  }
}
