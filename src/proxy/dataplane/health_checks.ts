import type { HealthCheck } from "../state.ts";
import type { Stream, TcpListener, TcpSockets } from "./relay/stream.ts";

interface HealthCheckServer {
  check: HealthCheck;
  readonly listener: TcpListener;
}

/** The maximum size of a request's headers. Real health check requests are much smaller. */
const maxHeaderBytes = 8192;

/**
 * Serves healthCheckNodePort, where load balancers check whether this node has ready endpoints of a Service. The
 * response has kube-proxy's format.
 */
export class HealthChecks {
  readonly #sockets: TcpSockets;
  readonly #address: string;
  readonly #servers = new Map<number, HealthCheckServer>();

  constructor(sockets: TcpSockets, address: string) {
    this.#sockets = sockets;
    this.#address = address;
  }

  async serve(checks: readonly HealthCheck[]): Promise<void> {
    const checksByPort = new Map(checks.map((check) => [check.port, check]));
    for (const [port, { listener }] of this.#servers) {
      if (checksByPort.has(port)) continue;
      listener.stop();
      this.#servers.delete(port);
    }
    for (const [port, check] of checksByPort) {
      const server = this.#servers.get(port);
      if (server !== undefined) server.check = check;
      else {
        const accept = (stream: Stream) => this.#respond(stream, port);
        this.#servers.set(port, { check, listener: await this.#sockets.listen(this.#address, 0, accept) });
      }
    }
  }

  /**
   * Yields two ports for each health check: its node port, and the port on which this process really listens. nftables
   * redirects the first to the second.
   */
  *ports(): Iterable<readonly [nodePort: number, privatePort: number]> {
    for (const [port, { listener }] of this.#servers) yield [port, listener.port];
  }

  close(): void {
    for (const { listener } of this.#servers.values()) listener.stop();
    this.#servers.clear();
  }

  #respond(stream: Stream, port: number) {
    let head = "";
    let hasResponded = false;
    return {
      data: (chunk: Uint8Array) => {
        if (hasResponded) return;
        head += Buffer.from(chunk).toString("latin1");
        if (head.length > maxHeaderBytes) stream.reset();
        if (!head.includes("\r\n\r\n")) return;
        hasResponded = true;
        const check = this.#servers.get(port)?.check;
        if (check === undefined) return stream.reset();
        stream.write(Buffer.from(healthResponse(check)));
        stream.halfClose();
      },
      drained() {},
      ended: () => stream.close(),
      closed() {},
    };
  }
}

export function healthResponse({ namespace, name, localEndpoints }: HealthCheck): string {
  const status = { service: { namespace, name }, localEndpoints, serviceProxyHealthy: true };
  const body = JSON.stringify(status, undefined, "\t");
  return [
    `HTTP/1.1 ${localEndpoints > 0 ? "200 OK" : "503 Service Unavailable"}`,
    "Content-Type: application/json",
    "X-Content-Type-Options: nosniff",
    `X-Load-Balancing-Endpoint-Weight: ${localEndpoints}`,
    `Content-Length: ${body.length}`,
    "Connection: close",
    "",
    body,
  ].join("\r\n");
}
