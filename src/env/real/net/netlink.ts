/**
 * Accesses netfilter and connection tracking over a netlink socket, without starting a process. The message layout
 * follows libmnl and <linux/netfilter/nfnetlink.h>. Calls are synchronous, because the kernel responds synchronously.
 * They take tens of microseconds, whereas running `nft` takes ten milliseconds.
 */
import { abi } from "../linux_abi.ts";

export interface Netlink {
  /** Sends one message or batch, and returns the replies that are available at once. Throws if the send fails. */
  request(message: Uint8Array): NetlinkMessage[];
  /** Sends a dump request and returns all messages. */
  dump(message: Uint8Array): NetlinkMessage[];
  /** Like `dump`, but yields messages as they arrive. Send no other request until the dump has finished. */
  streamDump(message: Uint8Array): Generator<readonly NetlinkMessage[]>;
  close(): void;
}

export interface NetlinkMessage {
  readonly type: number;
  readonly payload: Uint8Array;
}

const bufferBytes = 256 * 1024;
const errorMessageType = 2;
const doneMessageType = 3;

/** Opens a netfilter netlink socket. Returns undefined if that fails, or if this runtime cannot call the C library. */
export async function openNetlink(): Promise<Netlink | undefined> {
  if (typeof Bun === "undefined") return undefined;
  try {
    const { dlopen, ptr } = await import("bun:ffi");
    const { symbols: libc } = dlopen("libc.so.6", {
      socket: { args: ["i32", "i32", "i32"], returns: "i32" },
      setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" },
      send: { args: ["i32", "ptr", "u64", "i32"], returns: "i64" },
      recv: { args: ["i32", "ptr", "u64", "i32"], returns: "i64" },
      connect: { args: ["i32", "ptr", "u32"], returns: "i32" },
      close: { args: ["i32"], returns: "i32" },
    });
    const socket = libc.socket(abi.AF_NETLINK, abi.SOCK_RAW | abi.SOCK_CLOEXEC, abi.NETLINK_NETFILTER);
    if (socket < 0) return undefined;
    const kernelAddress = new Uint8Array(abi["sizeof(struct sockaddr_nl)"]);
    kernelAddress[0] = abi.AF_NETLINK;
    libc.connect(socket, ptr(kernelAddress), kernelAddress.length);
    // A dump that never finishes must not block this process indefinitely.
    const twoSeconds = new BigInt64Array([2n, 0n]);
    libc.setsockopt(socket, abi.SOL_SOCKET, abi.SO_RCVTIMEO, ptr(twoSeconds), abi["sizeof(struct timeval)"]);
    libc.setsockopt(socket, abi.SOL_SOCKET, abi.SO_RCVBUFFORCE, ptr(new Int32Array([4 * 1024 * 1024])), 4);
    const buffer = new Uint8Array(bufferBytes);
    const receive = (flags: number): NetlinkMessage[] => {
      const length = Number(libc.recv(socket, ptr(buffer), buffer.length, flags));
      return length > 0 ? messagesIn(buffer.slice(0, length)) : [];
    };
    const send = (message: Uint8Array) => {
      // Discard replies that an interrupted call left unread.
      while (receive(abi.MSG_DONTWAIT).length > 0);
      const sent = Number(libc.send(socket, ptr(message), message.length, 0));
      if (sent !== message.length) throw new Error(`Cannot send ${message.length} bytes to the kernel's packet filter`);
    };
    function* streamDump(message: Uint8Array): Generator<readonly NetlinkMessage[]> {
      send(message);
      for (;;) {
        const messages = receive(0);
        if (messages.length === 0) throw new Error("The kernel did not finish a netlink dump within 2 s");
        const end = messages.findIndex(({ type }) => type === doneMessageType || type === errorMessageType);
        yield end === -1 ? messages : messages.slice(0, end);
        if (end !== -1) return;
      }
    }
    return {
      request(message) {
        send(message);
        const replies: NetlinkMessage[] = [];
        for (let messages = receive(abi.MSG_DONTWAIT); messages.length > 0; messages = receive(abi.MSG_DONTWAIT))
          replies.push(...messages);
        return replies;
      },
      dump: (message) => [...streamDump(message)].flat(),
      streamDump,
      close: () => void libc.close(socket),
    };
  } catch {
    // Loading libc.so.6 fails if the host's C library is not glibc.
    return undefined;
  }
}

function messagesIn(bytes: Uint8Array): NetlinkMessage[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const messages: NetlinkMessage[] = [];
  for (let at = 0; at + 16 <= bytes.length;) {
    const length = view.getUint32(at, true);
    if (length < 16) break;
    messages.push({ type: view.getUint16(at + 4, true), payload: bytes.subarray(at + 16, at + length) });
    at += (length + 3) & ~3;
  }
  return messages;
}

/** The errno in an NLMSG_ERROR message. 0 means success. */
export function errnoOf({ payload }: NetlinkMessage): number {
  return -new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getInt32(0, true);
}
