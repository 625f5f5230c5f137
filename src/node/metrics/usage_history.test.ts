import { expect, test } from "bun:test";
import { MinuteSamples } from "./minute_samples.ts";
import { UsageHistory } from "./usage_history.ts";

const mebibyte = 1 << 20;
const web = { namespace: "default", pod: "web", container: "nginx" };

test("the last 24 hours of samples are retained, and minutes without a sample are absent", () => {
  const samples = new MinuteSamples(100);
  for (let minute = 100; minute < 5000; minute++)
    if (minute % 7 !== 0) samples.record(minute, { cpuMillis: minute, memoryBytes: minute * mebibyte });
  expect(samples.at(4999)).toEqual({ cpuMillis: 4999, memoryBytes: 4999 * mebibyte });
  expect(samples.at(5000 - 1440)).toEqual({ cpuMillis: 3560, memoryBytes: 3560 * mebibyte });
  expect(samples.at(5000 - 1441)).toBeUndefined();
  expect(samples.at(4998)).toBeUndefined();
  expect(samples.at(5000)).toBeUndefined();
});

test("a pod's average and peak are computed from the sum of its containers", () => {
  const history = new UsageHistory();
  const logContainer = { ...web, container: "log" };
  const node = { cpuMillis: 500, memoryBytes: 0 };
  history.record(10, node, [{ ...web, cpuMillis: 100, memoryBytes: 2 * mebibyte }]);
  history.record(11, node, [
    { ...web, cpuMillis: 300, memoryBytes: 4 * mebibyte },
    { ...logContainer, cpuMillis: 200, memoryBytes: 0 },
  ]);
  const { node: nodeUsage, pods } = history.report(11, 60);
  expect(nodeUsage?.cpuMillis).toEqual({ average: 500, highest: 500 });
  expect(pods).toMatchObject([
    {
      name: "web",
      minutes: 2,
      cpuMillis: { average: 300, highest: 500 },
      memoryBytes: { average: 3 * mebibyte, highest: 4 * mebibyte },
      containers: [
        { name: "nginx", cpuMillis: { average: 200 } },
        { name: "log", minutes: 1, cpuMillis: { average: 200 } },
      ],
    },
  ]);
  expect(history.report(11, 1).pods[0]?.minutes).toBe(1);
});

test("an exited container is dropped from the history after 24 hours", () => {
  const history = new UsageHistory();
  for (let minute = 0; minute < 4000; minute++)
    history.record(minute, undefined, [{ ...web, pod: `job-${minute}`, cpuMillis: 1, memoryBytes: 0 }]);
  const { pods } = history.report(3999, 1440);
  expect(pods).toHaveLength(1440);
  expect(pods[0]?.name).toBe("job-2560");
});

test("a time series has one value per step, and null for steps without samples", () => {
  const history = new UsageHistory();
  const node = { cpuMillis: 500, memoryBytes: mebibyte };
  for (let minute = 1000; minute < 1060; minute++)
    history.record(
      minute,
      node,
      minute < 1030 ? [] : [{ ...web, cpuMillis: minute < 1045 ? 100 : 300, memoryBytes: 0 }],
    );
  const { stepMinutes, node: nodeUsage, pods } = history.timeSeries(1059, 80, 4, "default");
  expect(stepMinutes).toBe(20);
  expect(nodeUsage.cpuMillis).toEqual([null, 500, 500, 500]);
  expect(pods).toEqual([{ name: "web", cpuMillis: [null, null, 100, 250], memoryBytes: [null, null, 0, 0] }]);
  expect(history.timeSeries(1059, 80, 4, "other").pods).toEqual([]);
  expect(history.timeSeries(1059, 1_000_000, 96, undefined).node.cpuMillis).toHaveLength(96);
});
