import { expect, test } from "bun:test";
import { MinuteSamples } from "./minute_samples.ts";
import { UsageHistory } from "./usage_history.ts";

const mebibyte = 1 << 20;
const web = { namespace: "default", pod: "web", container: "nginx" };

test("a day is kept, in order, with the minutes in which nobody looked left out", () => {
  const minutes = new MinuteSamples(100);
  for (let minute = 100; minute < 5000; minute++)
    if (minute % 7 !== 0) minutes.note(minute, { cpuMillis: minute, memoryBytes: minute * mebibyte });
  expect(minutes.at(4999)).toEqual({ cpuMillis: 4999, memoryBytes: 4999 * mebibyte });
  expect(minutes.at(5000 - 1440)).toEqual({ cpuMillis: 3560, memoryBytes: 3560 * mebibyte });
  expect(minutes.at(5000 - 1441)).toBeUndefined();
  expect(minutes.at(4998)).toBeUndefined();
  expect(minutes.at(5000)).toBeUndefined();
});

test("averages and peaks of a pod are those of its containers together", () => {
  const history = new UsageHistory();
  const log = { ...web, container: "log" };
  const node = { cpuMillis: 500, memoryBytes: 0 };
  history.note(10, node, [{ ...web, cpuMillis: 100, memoryBytes: 2 * mebibyte }]);
  history.note(11, node, [
    { ...web, cpuMillis: 300, memoryBytes: 4 * mebibyte },
    { ...log, cpuMillis: 200, memoryBytes: 0 },
  ]);
  const { node: machine, pods } = history.report(11, 60);
  expect(machine?.cpuMillis).toEqual({ average: 500, highest: 500 });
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

test("what has ended is shown for a day, and jobs without end take no more and more memory", () => {
  const history = new UsageHistory();
  for (let minute = 0; minute < 4000; minute++)
    history.note(minute, undefined, [{ ...web, pod: `job-${minute}`, cpuMillis: 1, memoryBytes: 0 }]);
  const { pods } = history.report(3999, 1440);
  expect(pods).toHaveLength(1440);
  expect(pods[0]?.name).toBe("job-2560");
});

test("the course of a day has a figure a part, and none where nothing was there", () => {
  const history = new UsageHistory();
  const node = { cpuMillis: 500, memoryBytes: mebibyte };
  for (let minute = 1000; minute < 1060; minute++)
    history.note(minute, node, minute < 1030 ? [] : [{ ...web, cpuMillis: minute < 1045 ? 100 : 300, memoryBytes: 0 }]);
  const { stepMinutes, node: machine, pods } = history.course(1059, 80, 4, "default");
  expect(stepMinutes).toBe(20);
  expect(machine.cpuMillis).toEqual([null, 500, 500, 500]);
  expect(pods).toEqual([{ name: "web", cpuMillis: [null, null, 100, 250], memoryBytes: [null, null, 0, 0] }]);
  expect(history.course(1059, 80, 4, "other").pods).toEqual([]);
  expect(history.course(1059, 1_000_000, 96, undefined).node.cpuMillis).toHaveLength(96);
});
