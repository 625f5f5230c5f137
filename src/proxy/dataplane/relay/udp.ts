import type { Clock, Timer } from "../../../env/clock.ts";
import type { Balancer } from "../../balancer.ts";
import type { EndpointAddress } from "../../state.ts";
import type { UdpSocket, UdpSockets } from "./udp_sockets.ts";

/** The process-wide limit on UDP flows. Each flow costs one file descriptor. */
export interface FlowBudget {
  readonly limit: number;
  openFlows: number;
}

export interface UdpListenerOptions {
  readonly sockets: UdpSockets;
  readonly clock: Clock;
  readonly address: string;
  /** The port to listen on. If it is 0, the kernel chooses a free port. */
  readonly port: number;
  readonly balancer: Balancer;
  /** A flow expires after this time without a datagram in either direction. */
  readonly idleTimeoutMs?: number;
  readonly budget: FlowBudget;
  /** The maximum number of concurrent flows. At the limit, the flow that has been idle longest is evicted. */
  readonly maxFlows?: number;
}

export interface UdpListener {
  readonly port: number;
  readonly flowCount: number;
  /** Closes each flow whose endpoint was removed, so that the client's next datagram goes to another endpoint. */
  endpointsChanged(): void;
  close(): void;
}

/** The maximum number of datagrams to queue for a flow while its socket is being opened. */
const maxQueuedDatagrams = 32;

/**
 * One client of a UDP listener. Each flow has a dedicated socket to its endpoint, so the socket on which a reply
 * arrives identifies the client. Replies are forwarded from the listener's socket, so that they come from the address
 * that the client used.
 */
class Flow {
  readonly client: EndpointAddress;
  readonly endpoint: EndpointAddress;
  lastActiveMs: number;
  socket: UdpSocket | undefined;
  queuedDatagrams: Uint8Array[] = [];
  isClosed = false;

  constructor(client: EndpointAddress, endpoint: EndpointAddress, nowMs: number) {
    this.client = client;
    this.endpoint = endpoint;
    this.lastActiveMs = nowMs;
  }
}

export async function listenUdp(options: UdpListenerOptions): Promise<UdpListener> {
  const { sockets, clock, balancer, budget } = options;
  const idleTimeoutMs = options.idleTimeoutMs ?? 60_000;
  const maxFlows = options.maxFlows ?? 4096;
  const flows = new Map<string, Flow>();
  let sweepTimer: Timer | undefined;
  let closed = false;

  const closeFlow = (key: string, flow: Flow) => {
    if (flow.isClosed) return;
    flow.isClosed = true;
    budget.openFlows--;
    flows.delete(key);
    flow.socket?.close();
  };

  const scheduleIdleSweep = () => {
    if (closed || sweepTimer !== undefined || flows.size === 0) return;
    sweepTimer = clock.schedule(idleTimeoutMs / 2, () => {
      sweepTimer = undefined;
      const nowMs = clock.monotonicMs();
      for (const [key, flow] of flows) if (nowMs - flow.lastActiveMs >= idleTimeoutMs) closeFlow(key, flow);
      scheduleIdleSweep();
    });
  };

  const openFlow = (key: string, client: EndpointAddress): Flow | undefined => {
    const endpoint = balancer.pick(client.address);
    if (endpoint === undefined) return undefined;
    if (flows.size >= maxFlows || budget.openFlows >= budget.limit) {
      let oldest: [string, Flow] | undefined;
      for (const entry of flows)
        if (oldest === undefined || entry[1].lastActiveMs < oldest[1].lastActiveMs) oldest = entry;
      // If other listeners use the entire budget, this listener has no flow to evict. In that case, drop the datagram
      // and let the client retry.
      if (oldest === undefined) return undefined;
      closeFlow(...oldest);
    }
    budget.openFlows++;
    const flow = new Flow(client, endpoint, clock.monotonicMs());
    flows.set(key, flow);
    scheduleIdleSweep();
    const fail = () => {
      balancer.recordFailure(endpoint);
      closeFlow(key, flow);
    };
    sockets
      .connect(endpoint, {
        message: (datagram) => {
          flow.lastActiveMs = clock.monotonicMs();
          listener.send(datagram, client);
        },
        // An error means that the endpoint replied with ICMP port unreachable. Close the flow, so that the client's
        // next datagram tries another endpoint.
        error: fail,
      })
      .then((socket) => {
        if (flow.isClosed) return socket.close();
        flow.socket = socket;
        for (const datagram of flow.queuedDatagrams) socket.send(datagram);
        flow.queuedDatagrams = [];
      }, fail);
    return flow;
  };

  const listener = await sockets.bind(options.address, options.port, {
    message: (datagram, from) => {
      const key = `${from.address}:${from.port}`;
      const flow = flows.get(key) ?? openFlow(key, from);
      if (flow === undefined) return;
      flow.lastActiveMs = clock.monotonicMs();
      if (flow.socket !== undefined) flow.socket.send(datagram);
      // Copy the datagram, because the runtime may reuse its buffer.
      else if (flow.queuedDatagrams.length < maxQueuedDatagrams) flow.queuedDatagrams.push(datagram.slice());
    },
    // An error means that a client closed its socket before the reply arrived. Its flow expires once it is idle.
    error: () => {},
  });

  return {
    port: listener.port,
    get flowCount() {
      return flows.size;
    },
    endpointsChanged() {
      for (const [key, flow] of flows) if (!balancer.has(flow.endpoint)) closeFlow(key, flow);
    },
    close() {
      if (closed) return;
      closed = true;
      sweepTimer?.cancel();
      listener.close();
      for (const [key, flow] of flows) closeFlow(key, flow);
    },
  };
}
