/** Asks the cluster what `server_paths.ts` needs to know. */
import { readRecord } from "../../apps/model/record/store.ts";
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Cli } from "../cli.ts";
import type { ServerPaths } from "./server_paths.ts";

export function clusterPaths(cli: Cli, api: ApiConnection, app: { name: string; namespace: string }): ServerPaths {
  const { name, namespace } = app;
  return {
    async deployedMounts() {
      const record = await readRecord(api, { type: "compose", name, namespace });
      return record?.services.flatMap(({ mounts }) => mounts) ?? [];
    },
    nodeNames: async () => (await readList(api, nodeKind, undefined)).map(({ metadata }) => metadata.name),
    async kindOf(node, path) {
      const [{ connectVolumeCluster }, { pathKindOperation }] = await Promise.all([
        import("../volumes/volume_cluster.ts"),
        import("../../data/volumes/move/path_kind.ts"),
      ]);
      const { nodeRpc } = await connectVolumeCluster(cli);
      return (await nodeRpc.call(node, pathKindOperation, { path })).kind;
    },
  };
}
