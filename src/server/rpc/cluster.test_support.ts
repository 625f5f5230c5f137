/**
 * An in-memory test cluster with every kind of node, connected by the real router, transports and routes. Calls start
 * at the server "n1". "n2" and "n3" are other servers. The agents "a1", "a2" and "a3" are connected to the server with
 * their number. "w" is a witness.
 */

import { testServer } from "../../api/http/http.test_support.ts";
import { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import type { NodeUpgradeHandler } from "../../cluster/upgrade/node_protocol.ts";
import { upgradeOperation } from "../../cluster/upgrade/node_protocol.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpClient, HttpHandler, HttpRelay, RawConnection } from "../../env/http.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";
import { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedHttp } from "../../sim/devices/http.ts";
import { connectionPair } from "../../sim/devices/raw_connection.ts";
import type { Member } from "../../store/cluster.ts";
import type { ByteStream, ContainerStream, KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { serveStreamFromServer } from "../agent/serve_server.ts";
import { openRpc, type Rpc, type RpcEnv } from "./open_rpc.ts";
import { serveWitnessCall } from "./witness_link.ts";

export const bytesOf = (text: string) => new TextEncoder().encode(text);
export const neverAborted = new AbortController().signal;
const rejectUnexpectedCall = () => Promise.reject(new Error("not used in this test"));
const agentByServer: Readonly<Record<string, string>> = { n1: "a1", n2: "a2", n3: "a3" };
const port = 443;

export class TestNodes {
  readonly clock = new VirtualClock();
  /** Every request that a server has sent to another. */
  readonly sentRequests: { readonly url: string; readonly init: RequestInit }[] = [];
  readonly urls = new Map(["n1", "n2", "n3"].map((name) => [name, `https://${name}`]));
  /** The handler that every node uses for the RPC operation that upgrades Wherry. Tests replace it. */
  handleUpgrade: NodeUpgradeHandler["handle"] = rejectUnexpectedCall;
  /** The number of upgraded connections (HTTP 101) that are still open on the server side. */
  openConnections = 0;
  /** The clock skew of each server. */
  readonly skewsMs = new Map<string, number>();
  readonly #servers = new Map<string, Rpc>();
  readonly #handlers = new Map<string, NodeRpcServer>();
  readonly #listeners = new Map<string, SimulatedHttp>();
  readonly #stopFunctions = new Map<string, () => void>();

  constructor() {
    for (const name of this.urls.keys()) this.#startServer(name);
    for (const handlers of this.#handlers.values()) {
      handlers.handle(upgradeOperation, (request) => this.handleUpgrade(request));
      handlers.start();
    }
  }

  server(name = "n1"): Rpc {
    return requireEntry(this.#servers, name);
  }

  handlers(name: string): NodeRpcServer {
    return requireEntry(this.#handlers, name);
  }

  /** Cuts the node's connections, and refuses new ones. */
  stop(name: string): void {
    requireEntry(this.#stopFunctions, name)();
  }

  /**
   * The HTTP client for requests between servers. A fake client certificate is just a comma-separated list of groups.
   */
  readonly httpClient: HttpClient = {
    fetch: (url, { tls, ...init } = {}) => {
      this.sentRequests.push({ url, init });
      const organizations = tls?.certificatePem?.split(",");
      const peer = { address: "192.0.2.1", ...(organizations && { certificate: { commonName: "c", organizations } }) };
      return requireEntry(this.#listeners, new URL(url).host).fetch(port, new Request(url, init), peer);
    },
  };

  readonly httpRelay: HttpRelay = {
    send: ({ url, headers, signal }) => {
      this.sentRequests.push({ url, init: { headers } });
      const request = new Request(url, { headers, signal });
      const connect = () => this.#connect();
      return requireEntry(this.#listeners, new URL(url).host).upgrade(port, request, { address: "192.0.2.1" }, connect);
    },
  };

  #connect(): [RawConnection, RawConnection] {
    const [client, server] = connectionPair(this.clock);
    let isOpen = true;
    this.openConnections++;
    const close = () => {
      if (isOpen) this.openConnections--;
      isOpen = false;
      server.close();
    };
    return [client, { ...server, close }];
  }

  #startServer(nodeName: string): void {
    const { httpClient, httpRelay } = this;
    const clock: Clock = {
      now: () => this.clock.now() + (this.skewsMs.get(nodeName) ?? 0),
      monotonicMs: () => this.clock.monotonicMs(),
      schedule: (delayMs, work) => this.clock.schedule(delayMs, work),
    };
    const agent = agentByServer[nodeName] ?? "";
    const tunnel = this.#startAgent(agent);
    const shutdown = new AbortController();
    const env: RpcEnv = { clock, httpClient, httpRelay };
    const otherNames = () => [...this.urls.keys()].filter((name) => name !== nodeName);
    const rpc = openRpc(
      {
        nodeName,
        ca: { certificatePem: "CA", privateKeyPem: "key" },
        servers: { urlOf: (name) => this.urls.get(name), otherNames },
        cluster: nodeName === "n1" ? this.#startWitness() : undefined,
        tunnels: {
          newestTunnelTo: (name) => (name === agent ? tunnel : undefined),
          forwardingUrlFor: (name) =>
            this.urls.get(otherNames().find((server) => agentByServer[server] === name) ?? ""),
        },
        volumeCalls: { runWithDelegation: (_, send) => send() },
        kubelet: () => testKubelet(nodeName),
        stopSignal: shutdown.signal,
      },
      env,
    );
    const http = new SimulatedHttp();
    void http.listen({ address: "0.0.0.0", port }, this.#handlerOf(rpc));
    this.#servers.set(nodeName, rpc);
    this.#handlers.set(nodeName, rpc.handlers);
    this.#listeners.set(nodeName, http);
    this.#stopFunctions.set(nodeName, () => (nodeName === "n1" ? shutdown.abort() : http.closeAll()));
  }

  #handlerOf(rpc: Rpc): HttpHandler {
    const { handler: api } = testServer({
      clock: this.clock,
      runVolumeOperation: rpc.route,
      kubelets: rpc.kubelets,
      // In these tests, a pod has the same name as its node.
      readPod: async (_, nodeName) => ({ metadata: {}, spec: { nodeName, containers: [{ name: "c" }] } }),
    });
    return rpc.withRpcRoute(api, api);
  }

  /** Starts an agent, and returns the server's end of its tunnel. */
  #startAgent(name: string): Tunnel {
    const { clock } = this;
    const [agentEnd, serverEnd] = connectionPair(clock);
    const handlers = new NodeRpcServer(name, clock, neverAborted);
    const tunnel = new Tunnel({
      connection: agentEnd,
      clock,
      isDialer: true,
      serve: (header, stream) => serveStreamFromServer(header, stream, testKubelet(name), handlers),
    });
    this.#handlers.set(name, handlers);
    this.#stopFunctions.set(name, () => tunnel.close("stopped"));
    return new Tunnel({ connection: serverEnd, clock, isDialer: false, serve: rejectUnexpectedCall });
  }

  #startWitness() {
    const member: Member = { id: 9n, name: "w", role: "witness", publicKey: "", peerAddresses: [], clientUrls: [] };
    const lost = Promise.withResolvers<never>();
    lost.promise.catch(() => undefined);
    this.#stopFunctions.set("w", () => lost.reject(new Error("the connection was lost")));
    return {
      members: () => [member],
      connections: () => [],
      callWitness: (_id: bigint, request: Uint8Array) =>
        Promise.race([
          lost.promise,
          serveWitnessCall({ handle: (upgradeRequest) => this.handleUpgrade(upgradeRequest) }, request),
        ]),
    };
  }
}

function requireEntry<T>(map: ReadonlyMap<string, T>, name: string): T {
  const value = map.get(name);
  if (value === undefined) throw new Error(`no route to host ${name}`);
  return value;
}

/**
 * Creates a fake kubelet. Every container log consists of the node's name, and a followed log never ends. Exec, attach
 * and port-forward echo their input.
 */
function testKubelet(nodeName: string): KubeletLink {
  const echo = (): ByteStream => {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const writer = writable.getWriter();
    const end = () => void writer.close().catch(() => undefined);
    return { input: readable, write: (bytes) => writer.write(bytes), end, close: end };
  };
  const startEchoProcess = async (): Promise<ContainerStream> => {
    const { input, write, end, close } = echo();
    async function* output() {
      for await (const bytes of input) yield { stream: "stdout", bytes } as const;
    }
    const resize = async () => {};
    return { output: output(), writeStdin: write, endStdin: end, resize, exitCode: Promise.resolve(3), close };
  };
  return {
    async logs({ follow, previous }) {
      if (previous) throw badRequest("there is no previous container");
      return (async function* () {
        yield bytesOf(nodeName);
        if (follow) await new Promise(() => {});
      })();
    },
    exec: startEchoProcess,
    attach: startEchoProcess,
    portForward: async () => echo(),
    serve: async (method, path) => new Response(`${nodeName} ${method} ${path}`, { status: 202 }),
  };
}
