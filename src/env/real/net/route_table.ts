import type { HostRoute } from "../../host_inspector.ts";

/** The routing protocol numbers of the routes to other nodes' pods, and of the route for Services. */
const ownProtocols = ["199", "243"];

/** Parses the output of `ip -4 route show`, except for default routes, Wherry's own, and those that lead nowhere. */
export function parseRoutes(listing: string): HostRoute[] {
  return listing.split("\n").flatMap((line) => {
    const [, address, length = "32"] = /^([\d.]+)(?:\/(\d+))? /.exec(line) ?? [];
    const isOwn = / dev wherry/.test(line) || ownProtocols.includes(/ proto (\S+)/.exec(line)?.[1] ?? "");
    // Some VPNs replace the default route with two halves.
    if (address === undefined || isOwn || Number(length) <= 1) return [];
    return [{ cidr: `${address}/${length}`, hasGateway: line.includes(" via ") }];
  });
}
