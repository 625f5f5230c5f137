/** A minimal API client over HTTP/2 and TLS, so that the load generator leaves most of the CPU to the server. */
import { connect } from "node:tls";
import { realClock } from "../../src/env/real/clock.ts";
import { Http2Connection, type StreamOwner } from "../../src/protocols/http2/connection.ts";
import { encodeHeaders } from "../../src/protocols/http2/hpack.ts";
import { afterTick, SocketDuplex } from "../../src/protocols/http2/socket_duplex.ts";

export interface Server {
  readonly port: number;
  readonly ca: string;
  readonly token: string;
}

const decoder = new TextDecoder();

export class ApiConnection {
  readonly #http2: Http2Connection;
  readonly #server: Server;

  private constructor(http2: Http2Connection, server: Server) {
    this.#http2 = http2;
    this.#server = server;
  }

  static open(server: Server): Promise<ApiConnection> {
    return new Promise((resolve, reject) => {
      const { port, ca } = server;
      const socket = connect({ host: "127.0.0.1", port, ca, ALPNProtocols: ["h2"] }, () => {
        const bytes = new SocketDuplex(socket, realClock);
        const http2 = new Http2Connection(
          bytes,
          { role: "client", defer: afterTick, monotonicMs: realClock.monotonicMs },
          {
            onStreamOpened: () => {
              throw new Error("the server unexpectedly opened a stream");
            },
            // The server's stream limit is known only after its first SETTINGS frame.
            onCapacityChanged: () => resolve(connection),
            onClosed: (reason) => reject(new Error(`the HTTP/2 connection failed: ${reason}`)),
          },
        );
        const connection = new ApiConnection(http2, server);
        bytes.pipeTo(http2);
      });
      socket.once("error", reject);
    });
  }

  /** False after GOAWAY, which servers send to idle clients. */
  get isOpen(): boolean {
    return this.#http2.acceptsStreams;
  }

  /**
   * False at the server's limit of concurrent streams. kube-apiserver allows 100, and resets further streams with
   * PROTOCOL_ERROR.
   */
  get canOpenStream(): boolean {
    return this.#http2.hasStreamCapacity;
  }

  /** Resolves with the size of the response. Rejects if the status is not 200 or 201. */
  request(method: string, path: string, type?: string, body?: string): Promise<number> {
    return new Promise((resolve, reject) => {
      const chunks: Uint8Array[] = [];
      let size = 0;
      let status = "";
      const finish = () => {
        if (status === "200" || status === "201") resolve(size);
        else reject(new Error(`${method} ${path} returned ${status}: ${decoder.decode(Buffer.concat(chunks))}`));
      };
      const stream = this.#open(method, path, type, {
        headers: (headers, isEnd) => {
          status = headers[headers.indexOf(":status") + 1] ?? "";
          if (isEnd) finish();
        },
        data: (bytes, from, to, isEnd) => {
          size += to - from;
          if (status !== "200" && status !== "201") chunks.push(bytes.slice(from, to));
          if (isEnd) finish();
        },
        closed: (_, reason) => reject(new Error(`${method} ${path}: ${reason}`)),
        writable: () => undefined,
      });
      if (body !== undefined) this.#http2.send(stream, Buffer.from(body));
      this.#http2.finish(stream, "end");
    });
  }

  /** Calls `event` for each line, and `failed` if the watch is rejected or reset. */
  watch(path: string, event: () => void, failed: (error: Error) => void): void {
    const stream = this.#open("GET", path, undefined, {
      headers: (headers) => {
        const status = headers[headers.indexOf(":status") + 1];
        if (status !== "200") failed(new Error(`GET ${path} returned ${status}`));
      },
      data: (bytes, from, to) => {
        for (let at = from; at < to;) {
          at = bytes.indexOf(0x0a, at) + 1;
          if (at === 0 || at > to) return;
          event();
        }
      },
      closed: (_, reason) => failed(new Error(`GET ${path}: ${reason}`)),
      writable: () => undefined,
    });
    this.#http2.finish(stream, "end");
  }

  close(): void {
    this.#http2.end(0, "benchmark finished");
  }

  #open(method: string, path: string, type: string | undefined, owner: StreamOwner) {
    const headers = encodeHeaders([
      [":method", method],
      [":scheme", "https"],
      [":path", path],
      [":authority", `127.0.0.1:${this.#server.port}`],
      ["authorization", `Bearer ${this.#server.token}`],
      ["user-agent", "bench/1"],
      ["accept", "application/json"],
      ...(type === undefined ? [] : [["content-type", type] as const]),
    ]);
    return this.#http2.open(owner, headers);
  }
}
