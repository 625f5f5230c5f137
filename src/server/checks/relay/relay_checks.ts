/** The routes that check the relay. Without a relay, they read its ConfigMap, and load nothing. */
import { type Authorizer, authorize } from "../../../api/authorization.ts";
import { methodNotAllowed } from "../../../api/http/respond.ts";
import type { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { ignoreNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { type Owner, relayCheckPath, relayConfigMap } from "../../../wherry_api/networking/relay.ts";
import {
  type RelayedNames,
  type RelayReport,
  relayCaaPath,
  relayedNamesPath,
} from "../../../wherry_api/networking/relay_check.ts";
import { readRelay } from "../../../wherry_api/networking/relay_config.ts";
import type { CallerRoute } from "../../api/caller_routes.ts";
import type { CaaOptions } from "./caa.ts";
import { relayWording } from "./relay_wording.ts";
import type { VisitOptions } from "./visit_relay.ts";

export interface RelayCheckOptions extends VisitOptions {
  readonly client: Client;
  readonly authorizer: Authorizer;
  readonly caa: CaaOptions;
}

export interface RelayChecks {
  readonly routes: readonly CallerRoute[];
  /** Visits the relay, unless the last visit is recent enough. Resolves to undefined without a relay. */
  check(maxAgeMs: number): Promise<RelayReport | undefined>;
}

const recentMs = 60_000;
/** The same right as for the relay's other routes. */
const adminRight = { verb: "update", group: "", resource: "secrets", namespace: "kube-system" };

export function relayChecks(options: RelayCheckOptions): RelayChecks {
  const { client, clock, authorizer } = options;
  const readInfo = async () => readRelay(await client.get(configMapKind, relayConfigMap).catch(ignoreNotFound));
  let last: { readonly atMs: number; readonly key: string; readonly report: Promise<RelayReport> } | undefined;

  const check: RelayChecks["check"] = async (maxAgeMs) => {
    const info = await readInfo();
    const { relay } = info;
    if (relay === undefined) {
      last = undefined;
      return undefined;
    }
    const atMs = clock.monotonicMs();
    const key = JSON.stringify(info);
    if (last?.key !== key || atMs - last.atMs >= maxAgeMs)
      last = {
        atMs,
        key,
        report: import("./visit_relay.ts").then(({ visitRelay }) => visitRelay(options, info, relay)),
      };
    return last.report;
  };

  const checkRoute: CallerRoute = {
    path: relayCheckPath,
    async handle({ method, url }, { identity }) {
      if (method !== "GET") throw methodNotAllowed();
      authorize(authorizer, { identity, ...adminRight });
      const report = await check(new URL(url).searchParams.has("recent") ? recentMs : 0);
      if (report !== undefined) return Response.json(report);
      throw new StatusError(404, "NotFound", "there is no relay. To add one, run: wherry setup USER@HOST --role relay");
    },
  };

  const caaRoute: CallerRoute = {
    path: relayCaaPath,
    async handle({ method, url }, { identity }) {
      if (method !== "POST") throw methodNotAllowed();
      authorize(authorizer, { identity, ...adminRight });
      const { checkCaa } = await import("./caa.ts");
      return Response.json(await checkCaa(options.caa, new URL(url).searchParams.get("domain") ?? ""));
    },
  };

  const namesRoute: CallerRoute = {
    path: relayedNamesPath,
    async handle({ method, url }, { identity }) {
      if (method !== "GET") throw methodNotAllowed();
      const { searchParams } = new URL(url);
      const namespace = searchParams.get("namespace") || undefined;
      const app = searchParams.get("app") || undefined;
      authorize(authorizer, { identity, verb: "list", group: "networking.k8s.io", resource: "ingresses", namespace });
      const { relay, isActive, published } = await readInfo();
      const isAsked = ({ owner }: { readonly owner?: Owner | undefined }) =>
        isActive &&
        (namespace === undefined || owner?.namespace === namespace) &&
        (app === undefined || owner?.app === app);
      const asked = { domains: published.domains.filter(isAsked), ports: published.ports.filter(isAsked) };
      const domains = asked.domains.map(({ domain }) => domain);
      const ports = asked.ports.map(({ port }) => port);
      const ips = domains.length + ports.length > 0 ? (relay?.ips ?? []) : [];
      return Response.json({ domains, ports, ips, wording: relayWording(asked, ips) } satisfies RelayedNames);
    },
  };

  return { routes: [checkRoute, caaRoute, namesRoute], check };
}
