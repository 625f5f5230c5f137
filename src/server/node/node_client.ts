import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../process/config.ts";

export const nodeClient = (api: ApiServer, { nodeName }: Config) =>
  api.clientOf(`system:node:${nodeName}`, "system:nodes");
