/** Serves the report on whether the apps survive the loss of a server. Its work is loaded on first use. */
import { type Authorizer, authorize } from "../../api/authorization.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { type SurvivalReport, survivalPath } from "../../wherry_api/cluster/survival.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { SurvivalOptions } from "./read_survival.ts";

/** The report is about all namespaces, and names objects of these kinds. */
const namedResources = [
  ["", "nodes"],
  ["", "pods"],
  ["", "persistentvolumes"],
  ["networking.k8s.io", "ingresses"],
] as const;
const maxAgeMs = 10_000;

export function survivalRoute(options: SurvivalOptions, authorizer: Authorizer): CallerRoute {
  let last: { readonly atMs: number; readonly report: Promise<SurvivalReport> } | undefined;
  return {
    path: survivalPath,
    async handle({ method, url }, { identity }) {
      if (method !== "GET") throw new StatusError(405, "MethodNotAllowed", `${survivalPath} takes only GET`);
      for (const [group, resource] of namedResources)
        authorize(authorizer, { identity, verb: "list", group, resource });
      const atMs = options.clock.monotonicMs();
      if (last === undefined || atMs - last.atMs > maxAgeMs || new URL(url).searchParams.get("fresh") === "true")
        last = { atMs, report: import("./read_survival.ts").then(({ readSurvival }) => readSurvival(options)) };
      return Response.json(await last.report);
    },
  };
}
