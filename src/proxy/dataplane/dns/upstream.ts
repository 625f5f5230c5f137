import type { Exchange } from "../../../dns/forwarder.ts";
import { frameMessage, MessageReader } from "../../../dns/tcp_framing.ts";
import { isReplyTo } from "../../../dns/upstream_reply.ts";
import type { EndpointAddress } from "../../state.ts";
import type { Stream, TcpSockets } from "../relay/stream.ts";
import type { UdpSocket, UdpSockets } from "../relay/udp_sockets.ts";

/**
 * Queries upstream DNS servers, each time from a random source port. To forge a response, an attacker must guess both
 * the port and the query ID.
 */
export function upstreamExchange(udp: UdpSockets, tcp: TcpSockets): Exchange {
  return (server, query, transport, signal) => {
    const colon = server.lastIndexOf(":");
    const endpoint = { address: server.slice(0, colon), port: Number(server.slice(colon + 1)) };
    return transport === "udp"
      ? queryOverUdp(udp, endpoint, query, signal)
      : queryOverTcp(tcp, endpoint, query, signal);
  };
}

async function queryOverUdp(
  udp: UdpSockets,
  endpoint: EndpointAddress,
  query: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array> {
  const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
  // Avoid an unhandled rejection: the promise can be rejected while the socket is opening, before it is awaited.
  promise.catch(() => undefined);
  const stop = () => reject(new Error("the query was cancelled"));
  signal.addEventListener("abort", stop, { once: true });
  let socket: UdpSocket | undefined;
  try {
    socket = await udp.connect(endpoint, {
      message: (datagram) => {
        if (isReplyTo(query, datagram)) resolve(new Uint8Array(datagram));
      },
      error: reject,
    });
    if (signal.aborted) stop();
    socket.send(query);
    return await promise;
  } finally {
    signal.removeEventListener("abort", stop);
    socket?.close();
  }
}

async function queryOverTcp(tcp: TcpSockets, endpoint: EndpointAddress, query: Uint8Array, signal: AbortSignal) {
  signal.throwIfAborted();
  const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
  const reader = new MessageReader();
  let stream: Stream | undefined;
  const connecting = tcp.connect(endpoint, {
    opened(opened) {
      stream = opened;
      queueMicrotask(() => opened.write(frameMessage(query)));
      return {
        data(chunk) {
          reader.push(chunk);
          const reply = reader.next();
          if (reply === undefined) return;
          if (isReplyTo(query, reply)) resolve(reply);
          else reject(new Error("the DNS server's response does not match the query"));
        },
        drained() {},
        ended: () => reject(new Error("the DNS server closed the connection without a response")),
        closed: (error) => reject(error ?? new Error("the connection to the DNS server closed without a response")),
      };
    },
    failed: reject,
  });
  const stop = () => reject(signal.reason);
  signal.addEventListener("abort", stop, { once: true });
  try {
    return await promise;
  } finally {
    signal.removeEventListener("abort", stop);
    // Close the connection only now that the promise has settled. `reset` can call the `closed` handler synchronously,
    // so an earlier call would reject the promise with the wrong error.
    if (stream === undefined) connecting.cancel();
    else stream.reset();
  }
}
