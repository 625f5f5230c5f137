import type { HeaderChange, PathModifier, RouteFilter } from "../../kinds/gateway/route.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HttpFilter, HttpHeaderChange, HttpPathChange } from "../http_state.ts";
import { backendOf, type ReferringRoute } from "./backends.ts";
import { falseCondition, type GatewayObjects } from "./gateway_objects.ts";

type Filter = DeepReadonly<RouteFilter>;

/**
 * Converts a rule's filters. Returns undefined if a filter is not supported, in which case the rule must return 500. A
 * mirror filter without a valid backend is omitted.
 */
export function filtersOf(
  filters: readonly Filter[],
  referrer: ReferringRoute,
  objects: GatewayObjects,
): readonly HttpFilter[] | undefined {
  const httpFilters: HttpFilter[] = [];
  for (const filter of filters) {
    const converted = filterOf(filter, referrer, objects);
    if (converted === undefined) {
      referrer.report(
        falseCondition("Accepted", "UnsupportedValue", `filters of type ${filter.type} are not supported`),
      );
      return undefined;
    }
    httpFilters.push(...converted);
  }
  return httpFilters;
}

function filterOf(
  filter: Filter,
  referrer: ReferringRoute,
  objects: GatewayObjects,
): readonly HttpFilter[] | undefined {
  const { requestHeaderModifier, responseHeaderModifier, requestRedirect, urlRewrite, requestMirror, cors } = filter;
  switch (filter.type) {
    case "RequestHeaderModifier":
      return [{ type: "requestHeaders", change: headerChange(requestHeaderModifier) }];
    case "ResponseHeaderModifier":
      return [{ type: "responseHeaders", change: headerChange(responseHeaderModifier) }];
    case "RequestRedirect": {
      const { scheme, hostname, port, path, statusCode: status = 302 } = requestRedirect ?? {};
      return [
        {
          type: "redirect",
          status,
          ...(scheme === "http" || scheme === "https" ? { scheme } : {}),
          ...(hostname === undefined ? {} : { host: hostname }),
          ...(port === undefined ? {} : { port }),
          ...pathChange(path),
        },
      ];
    }
    case "URLRewrite": {
      const { hostname, path } = urlRewrite ?? {};
      return [{ type: "rewrite", ...(hostname === undefined ? {} : { host: hostname }), ...pathChange(path) }];
    }
    case "RequestMirror": {
      if (requestMirror === undefined) return [];
      const { backendRef, percent, fraction } = requestMirror;
      const backend = backendOf(backendRef, 1, referrer, objects);
      const mirrorPercent = percent ?? (fraction && (100 * fraction.numerator) / (fraction.denominator ?? 100));
      return backend === undefined
        ? []
        : [{ type: "mirror", backend, ...(mirrorPercent === undefined ? {} : { percent: mirrorPercent }) }];
    }
    case "CORS":
      return [
        {
          type: "cors",
          origins: cors?.allowOrigins ?? [],
          methods: cors?.allowMethods ?? [],
          headers: cors?.allowHeaders ?? [],
          exposed: cors?.exposeHeaders ?? [],
          credentials: cors?.allowCredentials ?? false,
          maxAgeSeconds: cors?.maxAge ?? 5,
        },
      ];
    default:
      return undefined;
  }
}

function headerChange({ set, add, remove }: DeepReadonly<HeaderChange> = {}): HttpHeaderChange {
  return { ...(set && { set }), ...(add && { add }), ...(remove && { remove }) };
}

function pathChange(path: DeepReadonly<PathModifier> | undefined): { readonly path?: HttpPathChange } {
  if (path === undefined) return {};
  return path.type === "ReplaceFullPath"
    ? { path: { type: "full", value: path.replaceFullPath ?? "/" } }
    : { path: { type: "prefix", value: path.replacePrefixMatch ?? "/" } };
}
