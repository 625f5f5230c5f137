import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { GrpcServer, GrpcServerTls } from "../../../protocols/grpc/grpc.ts";
import { serveGrpc } from "../../../protocols/grpc/server.ts";
import type { ClusterStore } from "../../cluster.ts";
import { etcdError } from "../protocol/errors.ts";
import { etcdServices } from "./all_services.ts";
import { jsonGateway } from "./json_gateway.ts";

export interface EtcdServerOptions {
  readonly store: ClusterStore;
  /** Port 0: any free one. */
  readonly listen: { readonly address: string; readonly port: number };
  /** Clients must show a certificate of `clientCa`'s. Undefined: plain text, for tests. */
  readonly tls: GrpcServerTls | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/** etcd v3's services of a store over gRPC and as JSON, on one port, until `close`. Rejects when it cannot listen. */
export function startEtcdServer({ store, listen, tls, clock, log }: EtcdServerOptions): Promise<GrpcServer> {
  const calls = etcdServices(store, clock);
  const stopText = etcdError("stopped").message;
  return serveGrpc({ listen, tls, methods: calls, http1: jsonGateway({ store, calls, log }), stopText, log, clock });
}
