import { expect, test } from "bun:test";
import { simHostInfo } from "../../sim/devices/host.ts";
import { defaultNodeSettings } from "../node_settings.ts";
import { withExtendedResources } from "./node_resources.ts";
import { allocatableOf } from "./node_status.ts";

const noResources = { capacity: {}, allocatable: {} };

test("each huge page size is an allocatable resource, and huge pages are subtracted from allocatable memory", () => {
  const host = { ...simHostInfo, hugePages: [{ pageBytes: 2 << 20, count: 4 }] };
  const { allocatable } = withExtendedResources(noResources, host, new Map(), { capacity: { "hugepages-1Gi": "1Gi" } });
  expect(allocatable).toEqual({ "hugepages-2Mi": "8Mi", "hugepages-1Gi": "0" });
  const [before, after] = [simHostInfo, host].map((one) => allocatableOf(one, defaultNodeSettings).memoryBytes);
  expect(after).toBe((before ?? 0) - (8 << 20));
});
