import { expect, test } from "bun:test";
import type { Row } from "../../health/series/rows.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { VirtualClock } from "../../sim/clock.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { NodeStatsRecorder } from "./node_stats.ts";

const minuteMs = 60_000;
const gigabyte = 1e9;

function setUpNode() {
  const clock = new VirtualClock();
  const readings = {
    restarts: 7,
    requests: [] as Row[],
    availableBytes: 50 * gigabyte,
    writtenBytes: 4096,
  };
  const serve = async (_: string, path: string) => {
    const steps = Number(new URLSearchParams(path.split("?")[1]).get("steps"));
    return Response.json({ stepMinutes: 5, node: { cpuMillis: new Array(steps).fill(0) }, pods: [], path });
  };
  const pod = (namespace: string) => ({
    metadata: { namespace, name: "web" },
    status: { containerStatuses: [{ restartCount: readings.restarts }] },
  });
  const stats = new NodeStatsRecorder({
    clock,
    kubelet: { serve } as unknown as KubeletLink,
    kernelFiles: {
      read: (path) =>
        path === "/proc/self/io" ? `write_bytes: ${readings.writtenBytes}\ncancelled_write_bytes: 1\n` : undefined,
      directories: () => [],
    },
    diskStats: {
      fileSystem: async (path) =>
        path === "/gone"
          ? undefined
          : {
              sizeBytes: 100 * gigabyte,
              freeBytes: 0,
              availableBytes: readings.availableBytes,
              inodes: 0,
              freeInodes: 0,
            },
    },
    dataDirectories: async () => ["/data", "/images", "/gone"],
    pods: () => [pod("shop"), pod("other")] as unknown as Observed<Pod>[],
    rows: async ({ fromMs }) => readings.requests.filter(({ atMs }) => atMs >= fromMs),
    revision: () => 42,
    thresholds: [],
    isBuilding: () => false,
  });
  const { signal } = new AbortController();
  void stats.run(signal);
  const advance = async (minutes: number, everyMinute = () => {}) => {
    for (let minute = 0; minute < minutes; minute++) {
      await clock.advance(minuteMs / 2);
      everyMinute();
      await clock.advance(minuteMs / 2);
    }
  };
  return {
    stats,
    readings,
    advance,
    visit: (requests: number) =>
      readings.requests.push({ namespace: "shop", app: "", name: "web", atMs: clock.now(), totals: { requests } }),
    signal,
    timeSeries: () => stats.timeSeries({ namespace: "shop", minutes: 15, steps: 3 }, signal),
  };
}

test("disk growth is estimated from the last day's samples, once there are enough", async () => {
  const { stats, readings, advance } = setUpNode();
  const consumeDiskSpace = () => {
    readings.availableBytes -= 1e6;
  };
  await advance(5, consumeDiskSpace);
  expect((await stats.forecast()).disks).toMatchObject([{ path: "/data", growthBytesPerDay: undefined }]);
  await advance(60, consumeDiskSpace);
  expect(await stats.forecast()).toMatchObject({ watchedMinutes: 65, disks: [{ growthBytesPerDay: 1440e6 }] });
  await advance(1441);
  expect(await stats.forecast()).toMatchObject({ watchedMinutes: 1440, disks: [{ growthBytesPerDay: 0 }] });
});

test("the count of bytes written covers only the last day", async () => {
  const { stats, readings, advance } = setUpNode();
  await advance(2000, () => {
    readings.writtenBytes += 100;
  });
  expect((await stats.forecast()).ownWrittenBytes).toBe(144_000);
});

test("restarts and requests are counted in the step in which they happened", async () => {
  const { readings, advance, visit, timeSeries } = setUpNode();
  await advance(4);
  expect(await timeSeries()).toMatchObject({ restarts: [], requests: [] });
  readings.restarts = 9;
  await advance(1);
  visit(30);
  await advance(9);
  visit(4);
  expect(await timeSeries()).toMatchObject({
    restarts: [{ name: "web", counts: [0, 2, 0] }],
    requests: [{ name: "web", counts: [0, 30, 4] }],
  });
  await advance(1440);
  expect(await timeSeries()).toMatchObject({ restarts: [], requests: [] });
});

test("the kubelet wrapper serves the statistics and forwards other requests", async () => {
  const { stats, signal } = setUpNode();
  const get = async (path: string) => (await stats.kubeletWithStatsRoutes.serve("GET", path, signal)).json();
  // "outlook" and "course" are the legacy paths of the disk forecast and the time series.
  expect(await get("/wherry/v1/outlook")).toMatchObject({ revision: 42 });
  expect(await get("/wherry/v1/course?namespace=shop")).toMatchObject({ restarts: [] });
  expect(await get("/pods")).toMatchObject({ path: "/pods" });
});
