/** The routes that Wherry adds to Kubernetes' API. */

import type { Hono } from "hono";
import { archivePath, upgradePath } from "../../../cluster/upgrade/status.ts";
import { appSeriesPath } from "../../../wherry_api/metrics/app_series.ts";
import {
  deprecatedForecastPath,
  deprecatedTimeSeriesPath,
  forecastPath,
  timeSeriesPath,
} from "../../../wherry_api/metrics/forecast.ts";
import { domainChecksPath, portChecksPath } from "../../../wherry_api/networking/checks.ts";
import { closedRoutesPath } from "../../../wherry_api/networking/closed_route.ts";
import { pathAnswersPath } from "../../../wherry_api/networking/path_answers.ts";
import { imageRoutePath } from "../../image_service.ts";
import type { HttpContext } from "../options.ts";
import type { AuthenticatedHandler, HonoEnv, Route } from "../route.ts";
import { serveDomainChecks, servePathAnswers, servePortChecks } from "./check_routes.ts";
import {
  caCertResponse,
  serveAgents,
  serveBackup,
  serveEncryptionKeys,
  serveJoin,
  serveMembers,
  serveTokens,
  serveTraffic,
} from "./cluster_routes.ts";
import { serveHistory } from "./history_route.ts";
import { serveImage } from "./image_route.ts";
import { serveAppSeries, serveClosedRoutes, serveForecast, serveTimeSeries } from "./stats_routes.ts";
import { serveReleaseUpgrade } from "./upgrade_route.ts";
import { serveVolumeOperation } from "./volume_route.ts";

export function addWherryRoutes(
  app: Hono<HonoEnv>,
  options: HttpContext,
  authenticated: (handle: AuthenticatedHandler) => Route,
): void {
  app.get("/cacerts", () => caCertResponse(options));
  app.post("/wherry/v1/join", (context) => serveJoin(options, context.req.raw));
  app.post(
    "/wherry/v1/tokens",
    authenticated(({ req }, identity) => serveTokens(options, identity, req.raw)),
  );
  app.all(
    "/wherry/v1/encryption-keys",
    authenticated(({ req }, identity) => serveEncryptionKeys(options, identity, req.raw)),
  );
  app.get(
    "/wherry/v1/backup",
    authenticated(({ req }, identity) => serveBackup(options, identity, req.query("hasVolumeData"))),
  );
  app.get(
    "/wherry/v1/agents",
    authenticated((_, identity) => serveAgents(options, identity)),
  );
  app.all(
    "/wherry/v1/members/:name?",
    authenticated(({ req }, identity) => serveMembers(options, identity, req.method, req.param("name"))),
  );

  app.get(
    imageRoutePath,
    authenticated(({ req }, identity) => serveImage(options, identity, req.raw)),
  );
  app.post(
    "/wherry/v1/nodes/:node/volumes/:operation",
    authenticated(({ req }, identity) => {
      const target = { nodeName: req.param("node") ?? "", operation: req.param("operation") ?? "" };
      return serveVolumeOperation(options, identity, req.raw, target);
    }),
  );
  const upgradeRoute = authenticated(({ req }, identity) => serveReleaseUpgrade(options, identity, req.raw));
  app.get(upgradePath, upgradeRoute);
  app.post(upgradePath, upgradeRoute);
  app.put(archivePath, upgradeRoute);
  app.get(
    "/wherry/v1/history",
    authenticated(({ env }, identity) => serveHistory(options, identity, env.url)),
  );
  app.get(
    "/wherry/v1/traffic",
    authenticated((_, identity) => serveTraffic(options, identity)),
  );
  app.on(
    "GET",
    [forecastPath, deprecatedForecastPath],
    authenticated((_, identity) => serveForecast(options, identity)),
  );
  app.on(
    "GET",
    [timeSeriesPath, deprecatedTimeSeriesPath],
    authenticated(({ env }, identity) => serveTimeSeries(options, identity, env.url)),
  );
  app.get(
    appSeriesPath,
    authenticated(({ env }, identity) => serveAppSeries(options, identity, env.url)),
  );
  // A "closed route" is an Ingress that responds with 503 because its access control cannot be enforced.
  app.get(
    closedRoutesPath,
    authenticated(({ env }, identity) => serveClosedRoutes(options, identity, env.url)),
  );
  app.get(
    domainChecksPath,
    authenticated(({ env }, identity) => serveDomainChecks(options, identity, env.url)),
  );
  app.get(
    portChecksPath,
    authenticated(({ env }, identity) => servePortChecks(options, identity, env.url)),
  );
  app.get(
    pathAnswersPath,
    authenticated(({ env }, identity) => servePathAnswers(options, identity, env.url)),
  );

  for (const route of options.routes ?? [])
    app.all(
      route.path,
      authenticated(({ req, env }, identity) => route.handle(req.raw, identity, env.peer)),
    );
}
