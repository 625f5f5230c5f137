import type { Config } from "../config/config.ts";

/** The TCP ports on which the server itself listens. */
export const serverPortsOf = (
  { peerPort, kubeletPort, etcdPort, httpsListenPort }: Config,
  apiPort = httpsListenPort,
) => [apiPort, peerPort, kubeletPort, ...(etcdPort === undefined ? [] : [etcdPort])];
