/** Parses the kernel's socket tables: /proc/net/tcp, tcp6, udp and udp6. */

export interface TableSocket {
  /** An IPv4 address or "::1". "::" becomes "0.0.0.0", because such a socket usually accepts IPv4 too. */
  readonly address: string;
  readonly port: number;
}

const tcpListenState = "0A";

/** Returns the sockets in `state`, except those on other IPv6 addresses. */
export function listeningSockets(table: string, state = tcpListenState): TableSocket[] {
  return [...table.matchAll(/^ *\d+: ([0-9A-F]+):([0-9A-F]{4}) \S+ ([0-9A-F]{2}) /gm)].flatMap(
    ([, hex = "", portHex = "", socketState]) => {
      const address = socketState === state ? addressOf(hex) : undefined;
      return address === undefined ? [] : [{ address, port: Number.parseInt(portHex, 16) }];
    },
  );
}

/** Each 32-bit word of the address is in host byte order. */
function addressOf(hex: string): string | undefined {
  if (/^0+$/.test(hex)) return "0.0.0.0";
  if (/^0{24}01000000$/.test(hex)) return "::1";
  const [, ipv4Hex] = /^(?:0{16}FFFF0000)?([0-9A-F]{8})$/.exec(hex) ?? [];
  const bytes = ipv4Hex?.match(/../g)?.map((byte) => Number.parseInt(byte, 16));
  return bytes?.reverse().join(".");
}
