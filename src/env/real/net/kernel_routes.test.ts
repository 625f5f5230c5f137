import { expect, test } from "bun:test";
import { parseKernelRoutes } from "./kernel_routes.ts";

test("/proc/net/route is parsed into the format of ip route", () => {
  const table = [
    "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT",
    "up0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0",
    "wherry0\t00002A0A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0",
    "up0\t00012A0A\t080200C0\t0003\t0\t0\t0\t00FFFFFF\t0\t0\t0",
    "*\t00002B0A\t00000000\t0201\t0\t0\t4000000000\t0000FFFF\t0\t0\t0",
    "",
  ];
  expect([...parseKernelRoutes(table.join("\n"))]).toEqual([
    "0.0.0.0/0 via 192.0.2.1",
    "10.42.0.0/24 dev wherry0",
    "10.42.1.0/24 via 192.0.2.8",
    "10.43.0.0/16 unreachable",
  ]);
});
