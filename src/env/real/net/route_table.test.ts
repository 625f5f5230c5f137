import { expect, test } from "bun:test";
import { parseRoutes } from "./route_table.ts";

test("lists the host's networks without the routes that a node has left", () => {
  const listing = `default via 10.42.0.1 dev eth0
0.0.0.0/1 via 10.8.0.1 dev tun0
10.0.0.0/8 via 10.0.0.1 dev eth1 proto dhcp
10.42.0.0/24 dev eth0 proto kernel scope link src 10.42.0.20
10.42.0.0/24 dev wherry0 proto kernel scope link src 10.42.0.1
unreachable 10.42.0.0/16 metric 4000000000
10.42.1.0/24 via 192.0.2.12 dev eth0 proto 199
10.43.0.0/16 dev lo proto 243 scope link src 169.254.43.1
172.31.1.1 dev eth0 scope link
`;
  expect(parseRoutes(listing)).toEqual([
    { cidr: "10.0.0.0/8", hasGateway: true },
    { cidr: "10.42.0.0/24", hasGateway: false },
    { cidr: "172.31.1.1/32", hasGateway: false },
  ]);
});
