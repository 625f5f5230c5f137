import { expect, test } from "bun:test";
import { canonicalQuantity } from "../../kinds/machinery/quantity.ts";
import { simHostInfo } from "../../sim/devices/host.ts";
import { defaultNodeSettings } from "../node_settings.ts";
import { nodeStatus } from "./node_status.ts";

test("quantities are in the API's canonical form, so that an unchanged Node causes no write", () => {
  for (const [memoryBytes, storageBytes] of [
    [8 * 2 ** 30, 100 * 2 ** 30],
    [4_028_560 * 1024, 41_943_040_000],
    [2 ** 30 + 1, 10 ** 12],
  ] as const) {
    const hostInfo = { ...simHostInfo, memoryBytes, storageBytes };
    const nodeFields = {
      nodeIp: "192.0.2.7",
      nodeName: "boat",
      kubeletPort: 10250,
      kubeletVersion: "v1.35.0",
      runtime: undefined,
    };
    const { capacity, allocatable } = nodeStatus(
      {
        ...nodeFields,
        hostInfo,
        images: [],
        problems: [],
        networkProblems: [],
        pressures: [],
        settings: defaultNodeSettings,
        nowMs: 0,
      },
      {},
    );
    for (const quantity of [...Object.values(capacity ?? {}), ...Object.values(allocatable ?? {})])
      expect(quantity).toBe(canonicalQuantity(quantity));
  }
});
