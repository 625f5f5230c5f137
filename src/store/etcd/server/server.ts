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
  /** Port 0 picks a free port. */
  readonly listen: { readonly address: string; readonly port: number };
  /** Clients must present a certificate signed by `clientCa`. Undefined disables TLS, for tests. */
  readonly tls: GrpcServerTls | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/** Serves the etcd v3 API over gRPC and JSON on one port. Throws if it cannot listen. */
export function startEtcdServer({ store, listen, tls, clock, log }: EtcdServerOptions): Promise<GrpcServer> {
  const handlers = etcdServices(store, clock);
  const shutdownMessage = etcdError("stopped").message;
  return serveGrpc({
    listen,
    tls,
    methods: handlers,
    http1: jsonGateway({ store, handlers, log }),
    shutdownMessage,
    log,
    clock,
  });
}
