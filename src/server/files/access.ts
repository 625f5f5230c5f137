/** Decides whose files a caller may ask the nodes for. */
import { authorize } from "../../api/authorization.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import type { Client } from "../../client/client.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { AppScope } from "../../data/files/operations.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { FilesTarget } from "../../wherry_api/storage/app_files_api.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Caller } from "../api/caller_routes.ts";
import type { ServerEnv } from "../server_env.ts";
import { listCurrentApps } from "./current_apps.ts";

export interface FilesRouteOptions {
  readonly core: Pick<ApiServer["core"], "authorizer" | "connect">;
  /** Has the server's own rights. */
  readonly client: Client;
  /** Has them too. A restore stops the app with it, because the right to open a shell is enough for that. */
  serverApi(): RestClient;
  readonly nodeRpc: NodeRpcClient;
  readonly env: Pick<ServerEnv, "clock" | "random" | "log" | "collectTransferGarbage">;
  readonly retentionMs: number;
  readonly stopSignal: AbortSignal;
}

/** Throws unless the caller may open a shell in the app. Returns the containers whose files the caller may read. */
export async function authorizeFiles(
  { core, client, env }: FilesRouteOptions,
  { identity }: Caller,
  { namespace, app, includesEarlier }: FilesTarget,
): Promise<AppScope> {
  const shell = { identity, verb: "create", group: "", resource: "pods", subresource: "exec" };
  authorize(core.authorizer, { ...shell, namespace });
  const [current] = await listCurrentApps(client, namespace, app);
  if (current !== undefined) {
    // An admission policy that forbids a shell forbids this too.
    const resource = { group: "", version: "v1", plural: "pods" };
    const options = { kind: "PodExecOptions", command: ["tar"], stdin: false, stdout: true, stderr: true, tty: false };
    await core.connect({ identity, namespace, name: current.scope.app, resource, subresource: "exec", options });
    if (!includesEarlier) return current.scope;
  }
  if (!core.authorizer.decide(shell).allowed)
    throw new StatusError(403, "Forbidden", `only an administrator may read the files of a removed app named ${app}`);
  env.log.info("reading the files of removed apps", { area: "files", user: identity.name, namespace, app });
  return { namespace, app: objectName(app), sinceMs: 0 };
}
