import type { Config } from "./config.ts";

/** Where a server itself listens, TCP. */
export const serverPortsOf = (
  { peerPort, kubeletPort, etcdPort, httpsListenPort }: Config,
  apiPort = httpsListenPort,
) => [apiPort, peerPort, kubeletPort, ...(etcdPort === undefined ? [] : [etcdPort])];
