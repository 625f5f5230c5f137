import type { HttpFilter } from "../../../../ingress/http_state.ts";
import { searchPatterns } from "../../../../ingress/http_traefik.ts";
import { compilePattern } from "../routing/pattern.ts";

/** Starts loading the engine that the filters' patterns need, so that it is there for the first request. */
export function compileMiddlewarePatterns(filters: readonly HttpFilter[] = []): void {
  for (const filter of filters) {
    const patterns =
      filter.type === "redirectRegex"
        ? searchPatterns(filter.pattern)
        : filter.type === "traefikCors"
          ? filter.originPatterns
          : filter.type === "traefikForwardAuth" && filter.responseHeaderPattern !== undefined
            ? [filter.responseHeaderPattern]
            : [];
    for (const pattern of patterns) compilePattern(pattern, "anywhere");
  }
}
