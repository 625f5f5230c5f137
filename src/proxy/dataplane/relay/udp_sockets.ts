import type { EndpointAddress } from "../../state.ts";

export interface UdpSocket {
  readonly port: number;
  /**
   * Sends a datagram. Returns false if the kernel did not accept it. `to` is required if the socket is not connected.
   */
  send(datagram: Uint8Array, to?: EndpointAddress): boolean;
  close(): void;
}

export interface UdpEvents {
  message(datagram: Uint8Array, from: EndpointAddress): void;
  /**
   * Reports an ICMP error that an earlier datagram caused. On a connected socket, the error is about the connected
   * peer.
   */
  error(error: Error): void;
}

/** A UDP implementation. `nodeUdp` uses node:dgram. `bunUdp` uses Bun's own sockets, and is 50 % faster. */
export interface UdpSockets {
  bind(address: string, port: number, events: UdpEvents): Promise<UdpSocket>;
  connect(endpoint: EndpointAddress, events: UdpEvents): Promise<UdpSocket>;
}

const isIpv6 = (address: string) => address.includes(":");

export const bunUdp: UdpSockets = {
  async bind(address, port, events) {
    const socket = await Bun.udpSocket({
      hostname: address,
      port,
      socket: {
        data: (_socket, datagram, fromPort, fromAddress) =>
          events.message(datagram, { address: fromAddress, port: fromPort }),
        error: (_socket, error) => events.error(error),
      },
    });
    return {
      port: socket.port,
      send: (datagram, to) => to !== undefined && trySend(() => socket.send(datagram, to.port, to.address), events),
      close: () => socket.close(),
    };
  },

  async connect(endpoint, events) {
    const socket = await Bun.udpSocket({
      hostname: isIpv6(endpoint.address) ? "::" : "0.0.0.0",
      connect: { hostname: endpoint.address, port: endpoint.port },
      socket: {
        data: (_socket, datagram) => events.message(datagram, endpoint),
        error: (_socket, error) => events.error(error),
      },
    });
    return {
      port: socket.port,
      send: (datagram) => trySend(() => socket.send(datagram), events),
      close: () => socket.close(),
    };
  },
};

/**
 * Calls `send`, and passes any exception to `events.error`. If an earlier datagram caused an ICMP error, Bun throws
 * that error on the next send.
 */
function trySend(send: () => boolean, events: UdpEvents): boolean {
  try {
    return send();
  } catch (error) {
    events.error(error instanceof Error ? error : new Error(String(error)));
    return false;
  }
}

async function dgramSocket(address: string, events: UdpEvents) {
  const { createSocket } = await import("node:dgram");
  const socket = createSocket(isIpv6(address) ? "udp6" : "udp4");
  socket.on("message", (datagram, { address, port }) => events.message(datagram, { address, port }));
  return socket;
}

export const nodeUdp: UdpSockets = {
  async bind(address, port, events) {
    const socket = await dgramSocket(address, events);
    await new Promise<void>((resolve, reject) => {
      socket.once("error", reject);
      socket.bind(port, address, () => {
        socket.off("error", reject);
        resolve();
      });
    });
    socket.on("error", (error) => events.error(error));
    return {
      port: socket.address().port,
      send(datagram, to) {
        if (to === undefined) return false;
        socket.send(datagram, to.port, to.address, (error) => error && events.error(error));
        return true;
      },
      close: () => socket.close(),
    };
  },

  async connect(endpoint, events) {
    const socket = await dgramSocket(endpoint.address, events);
    await new Promise<void>((resolve, reject) => {
      socket.once("error", reject);
      socket.connect(endpoint.port, endpoint.address, () => {
        socket.off("error", reject);
        resolve();
      });
    });
    socket.on("error", (error) => events.error(error));
    return {
      port: socket.address().port,
      send(datagram) {
        socket.send(datagram, (error) => error && events.error(error));
        return true;
      },
      close: () => socket.close(),
    };
  },
};
