import { readFileSync } from "node:fs";

/** Reads the kernel's IPv4 routes without starting a process. */
export function readKernelRoutes(): ReadonlySet<string> {
  return parseKernelRoutes(readFileSync("/proc/net/route", "utf8"));
}

/**
 * Parses /proc/net/route into strings such as "10.42.0.0/24 dev wherry0", "10.42.1.0/24 via 192.0.2.8" and
 * "10.43.0.0/16 unreachable".
 */
export function parseKernelRoutes(table: string): ReadonlySet<string> {
  const routes = new Set<string>();
  for (const row of table.split("\n").slice(1)) {
    const [device = "", destination = "", gateway = "", flags = "", , , , mask = ""] = row.trim().split(/\s+/);
    if (mask === "") continue;
    const network = `${toDottedDecimal(destination)}/${prefixLength(mask)}`;
    const isRejected = (Number.parseInt(flags, 16) & rejectFlag) !== 0;
    const isDirect = /^0+$/.test(gateway);
    routes.add(
      `${network} ${isRejected ? "unreachable" : isDirect ? `dev ${device}` : `via ${toDottedDecimal(gateway)}`}`,
    );
  }
  return routes;
}

/** RTF_REJECT of the kernel's route.h. */
const rejectFlag = 0x200;

/** Converts a hex address from /proc/net/route, which is in host (little-endian) byte order, to dotted decimal. */
function toDottedDecimal(hex: string): string {
  return [6, 4, 2, 0].map((at) => Number.parseInt(hex.slice(at, at + 2), 16)).join(".");
}

function prefixLength(mask: string): number {
  return [...Number.parseInt(mask, 16).toString(2)].filter((bit) => bit === "1").length;
}
