/** Finds a database's container, and runs commands in it with the checks of the caller's own exec. */
import { authorize } from "../../api/authorization.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import type { Client } from "../../client/client.ts";
import { readList } from "../../client/rest/object.ts";
import { takeInventory } from "../../cluster/inventory/inventory.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { execWith } from "../../data/databases/container.ts";
import type { OpenDatabase } from "../../data/databases/engine.ts";
import { MariaDb } from "../../data/databases/mariadb.ts";
import { Postgres } from "../../data/databases/postgres.ts";
import { volumeRoomOperation } from "../../data/volumes/listing/volume_room.ts";
import { serviceCommand } from "../../health/diagnosis/command_text.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { DatabaseTarget } from "../../wherry_api/deploy/database_api.ts";
import { runningDatabases } from "../../wherry_api/deploy/database_clients.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Caller } from "../api/caller_routes.ts";
import type { ServerEnv } from "../server_env.ts";

export interface DatabaseRouteOptions {
  readonly core: Pick<ApiServer["core"], "authorizer" | "connect">;
  /** Has the server's own rights. */
  readonly client: Client;
  readonly kubelets: KubeletLookup;
  readonly nodeRpc: NodeRpcClient;
  readonly env: Pick<ServerEnv, "clock" | "random" | "log" | "collectTransferGarbage">;
  readonly stopSignal: AbortSignal;
}

export async function openDatabase(
  options: DatabaseRouteOptions,
  { identity, api }: Caller,
  target: DatabaseTarget,
): Promise<OpenDatabase> {
  const { core, kubelets, nodeRpc, env } = options;
  const { namespace, app, service: container, database } = target;
  const connection = { identity, namespace, subresource: "exec" };
  authorize(core.authorizer, { ...connection, verb: "create", group: "", resource: "pods" });
  const pods = await readList(api, podKind, namespace, { labelSelector: `${composeProjectLabel}=${objectName(app)}` });
  const { pod, engine } = runningDatabases(pods).find(({ service }) => service === container) ?? {};
  if (pod === undefined || engine === undefined) {
    const why = serviceCommand("why", { name: app, namespace }, container);
    throw new StatusError(409, "Conflict", `${app} runs no database named ${container}. To see why, run: ${why}`);
  }
  const { name, uid } = pod.metadata;
  const node = pod.spec.nodeName ?? "";
  if (engine === "redis") throw badRequest(`${container} is Redis, which has only "wherry db shell"`);
  const open = async (command: readonly string[], stdin: boolean) => {
    const streams = { container, command, stdin, stdout: true, stderr: true, tty: false };
    const resource = { group: "", version: "v1", plural: "pods" };
    await core.connect({ ...connection, name, resource, options: { kind: "PodExecOptions", ...streams } });
    const kubelet = kubelets(node);
    if (kubelet === undefined) throw new StatusError(503, "ServiceUnavailable", `cannot reach the node ${node}`);
    return kubelet.exec({ pod: { namespace, name, uid }, ...streams });
  };
  let locations: ReturnType<typeof locateVolumes> | undefined;
  const roomBytes = async () => {
    locations ??= locateVolumes(options, pod);
    const answers = (await locations).map((one) => nodeRpc.call(node, volumeRoomOperation, one, { timeoutMs: 10_000 }));
    const rooms = (await Promise.all(answers)).flatMap((answer) => answer.roomBytes ?? []);
    return rooms.length === 0 ? undefined : Math.min(...rooms);
  };
  return {
    target,
    engineName: engine,
    address: pod.status.podIP,
    exec: (signal) => execWith(open, signal),
    engine: (signal) =>
      engine === "postgres"
        ? new Postgres(execWith(open, signal), database)
        : new MariaDb(execWith(open, signal), database, env.random, engine),
    roomBytes: () => roomBytes().catch(() => undefined),
  };
}

/** It reads with the server's rights, because an app's own users may not read volumes. */
async function locateVolumes({ client }: DatabaseRouteOptions, pod: Observed<Pod>) {
  const { items: volumes } = await client.list(persistentVolumeKind);
  const { items: claims } = await client.list(persistentVolumeClaimKind, { namespace: pod.metadata.namespace ?? "" });
  return takeInventory({ pods: [pod], claims, volumes })
    .filter(({ workloads, coverage }) => workloads.length > 0 && !/^(system|unsupported)$/.test(coverage.action))
    .flatMap(({ volume, path }) => (volume || path ? [{ name: volume?.metadata.name, path }] : []));
}
