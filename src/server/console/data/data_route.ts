/**
 * The route `/wherry/v1/data/`, through which the console manages volumes, backups and the trash (deleted data that can
 * still be recovered). The route's code is loaded on the first request.
 */

import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import type { Env } from "../../../env/env.ts";
import { formatHexId } from "../../../store/membership/members_file.ts";
import { dataPath } from "../../../wherry_api/storage/data_api.ts";
import type { ApiServer } from "../../api/api_server.ts";
import type { CallerRoute } from "../../api/caller_routes.ts";
import type { Config } from "../../config/config.ts";
import type { Lifecycle } from "../../lifecycle.ts";
import type { Datastore } from "../../members/membership.ts";
import type { DataService } from "./data_service.ts";

export function dataRoute(
  api: ApiServer,
  { store }: Datastore,
  nodeRpc: NodeRpcClient,
  { nodeName }: Config,
  env: Env,
  { stopSignal }: Lifecycle,
): CallerRoute {
  let service: Promise<DataService> | undefined;
  const load = async () => {
    const { DataService } = await import("./data_service.ts");
    return new DataService({
      ...env,
      store,
      nodeName,
      stopSignal,
      log: env.log.with({ area: "console" }),
      clusterId: () => formatHexId(store.status().clusterId),
      authorizer: api.core.authorizer,
      adminAccess: { client: api.admin, nodeRpc, clock: env.clock },
    });
  };
  return {
    path: `${dataPath}/*`,
    handle: async (request, user) => {
      service ??= load();
      return (await service).serve(request, user);
    },
  };
}
