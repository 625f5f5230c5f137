import { describe, expect, test } from "bun:test";
import { deploymentKind } from "../apps/deployment.ts";
import { replicaSetKind } from "../apps/replica_set.ts";
import { podKind } from "../core/pod.ts";
import {
  problemsOnCreate,
  problemsOnStatusUpdate,
  problemsOnUpdate,
  storedObject,
} from "../machinery/validation.test_support.ts";
import { cronJobKind } from "./cron_job.ts";
import { scheduleProblem } from "./cron_schedule.ts";
import { jobKind } from "./job.ts";
import { firstCommonIndex, parseIndexes } from "./job_indexes.ts";

type Fields = Record<string, unknown>;
const template = (overrides: Fields = {}) => ({
  spec: { restartPolicy: "Never", containers: [{ name: "a", image: "busybox" }], ...overrides },
});
const metadata = { name: "web", uid: "u" };
const job = (spec: Fields = {}) => ({ metadata, spec: { template: template(), ...spec } });

describe("a Job", () => {
  test("gets a generated selector, and generated labels on itself and its template", () => {
    const { spec, metadata: storedMetadata } = storedObject(jobKind, job());
    expect(spec.selector).toEqual({ matchLabels: { "batch.kubernetes.io/controller-uid": "u" } });
    const labels = {
      "batch.kubernetes.io/controller-uid": "u",
      "batch.kubernetes.io/job-name": "web",
      "controller-uid": "u",
      "job-name": "web",
    };
    expect(spec.template.metadata?.labels).toEqual(labels);
    expect(storedMetadata.labels).toEqual(labels);
    expect(spec).toMatchObject({
      completions: 1,
      parallelism: 1,
      backoffLimit: 6,
      manualSelector: false,
      podReplacementPolicy: "TerminatingOrFailed",
    });
  });

  test("gets the generated labels in its own metadata only if it has no labels of its own", () => {
    const labelsOf = (labels: Fields | undefined) => {
      const spec = { template: { ...template(), metadata: { labels: { app: "web" } } } };
      return storedObject(jobKind, { metadata: { ...metadata, labels }, spec }).metadata.labels;
    };
    expect(labelsOf({ app: "web" })).toEqual({ app: "web" });
    expect(labelsOf({ team: "paint" })).toEqual({ team: "paint" });
    expect(labelsOf(undefined)).toMatchObject({ app: "web", "job-name": "web" });
  });

  const cases: [string, Fields, string[]][] = [
    [
      "restartPolicy Always",
      { template: template({ restartPolicy: "Always" }) },
      ['spec.template.spec.restartPolicy: Required value: valid values: "OnFailure", "Never"'],
    ],
    [
      "a selector that is not generated",
      { selector: { matchLabels: { app: "web" } } },
      [
        'spec.selector: Invalid value: {"matchLabels":{"batch.kubernetes.io/controller-uid":"u","app":"web"}}: `selector` not auto-generated',
        'spec.template.metadata.labels: Invalid value: {"batch.kubernetes.io/controller-uid":"u","batch.kubernetes.io/job-name":"web","controller-uid":"u","job-name":"web"}: `selector` does not match template `labels`',
      ],
    ],
    [
      "Indexed mode but no completions",
      { completionMode: "Indexed", parallelism: 2 },
      ["spec.completions: Required value: when completion mode is Indexed"],
    ],
    [
      "backoffLimitPerIndex outside Indexed mode",
      { backoffLimitPerIndex: 1 },
      ["spec.backoffLimitPerIndex: Invalid value: 1: requires indexed completion mode"],
    ],
    [
      "an invalid onExitCodes rule",
      {
        podFailurePolicy: {
          rules: [{ action: "FailJob", onExitCodes: { containerName: "b", operator: "In", values: [2, 0] } }],
        },
      },
      [
        'spec.podFailurePolicy.rules[0].onExitCodes.containerName: Invalid value: "b": must be one of the container or initContainer names in the pod template',
        "spec.podFailurePolicy.rules[0].onExitCodes.values[1]: Invalid value: 0: must not be 0 for the In operator",
        "spec.podFailurePolicy.rules[0].onExitCodes.values: Invalid value: [2,0]: must be ordered",
      ],
    ],
    [
      "succeededIndexes beyond its completions",
      {
        completionMode: "Indexed",
        completions: 3,
        parallelism: 1,
        successPolicy: { rules: [{ succeededIndexes: "0-4" }] },
      },
      [
        'spec.successPolicy.rules[0].succeededIndexes: Invalid value: "0-4": error parsing succeededIndexes: too large index: "4"',
      ],
    ],
  ];
  for (const [name, spec, problems] of cases)
    test(`with ${name} is rejected`, () => expect(problemsOnCreate(jobKind, job(spec))).toEqual(problems));

  test("has an immutable template, except for scheduling fields while it is suspended", () => {
    const templateChangeProblems = (initialSpec: Fields, change: Fields) => {
      const { spec } = storedObject(jobKind, job(initialSpec));
      const podTemplate = { ...spec.template, spec: { ...spec.template.spec, ...change } };
      return problemsOnUpdate(jobKind, job(initialSpec), {
        metadata,
        spec: { ...spec, parallelism: 5, template: podTemplate },
      });
    };
    expect(templateChangeProblems({}, {})).toEqual([]);
    expect(templateChangeProblems({ suspend: true }, { nodeSelector: { disk: "ssd" } })).toEqual([]);
    expect(templateChangeProblems({}, { nodeSelector: { disk: "ssd" } })[0]).toEndWith("field is immutable");
    expect(templateChangeProblems({ suspend: true }, { hostNetwork: true })[0]).toEndWith("field is immutable");
  });

  test("cannot be complete while it has active pods, and cannot lose a terminal condition", () => {
    const startTime = "2026-11-23T21:00:00Z";
    const completeStatus = {
      startTime,
      completionTime: "2026-11-23T21:01:00Z",
      conditions: ["SuccessCriteriaMet", "Complete"].map((type) => ({ type, status: "True" })),
    };
    const statusUpdateProblems = (oldStatus: Fields, status: Fields) =>
      problemsOnStatusUpdate(jobKind, job(), oldStatus, { status });
    expect(statusUpdateProblems({ startTime }, completeStatus)).toEqual([]);
    expect(statusUpdateProblems({ startTime }, { ...completeStatus, active: 1 })).toEqual([
      "status.active: Invalid value: 1: active>0 is invalid for finished job",
    ]);
    expect(statusUpdateProblems(completeStatus, { startTime })).toEqual([
      "status.conditions: Invalid value: cannot disable the terminal Complete=True condition",
      "status.conditions: Invalid value: cannot disable the SuccessCriteriaMet=True condition",
    ]);
    // A violation that the old status already had is not reported.
    expect(statusUpdateProblems({ ready: 2 }, { ready: 2, startTime })).toEqual([]);
    const suspended = (status: string) => [{ type: "Suspended", status }];
    const later = "2026-11-23T22:00:00Z";
    expect(
      statusUpdateProblems(
        { startTime, conditions: suspended("True") },
        { startTime: later, conditions: suspended("False") },
      ),
    ).toEqual([]);
    expect(statusUpdateProblems({ startTime }, { startTime: later })).toEqual([
      `status.startTime: Invalid value: "${later}": field is immutable for unsuspended job once set`,
    ]);
  });
});

describe("a list of indexes", () => {
  test("is parsed and its indexes are counted", () => {
    expect(parseIndexes("0,2-4,7", 8)).toMatchObject({ total: 5 });
    expect(parseIndexes("", 8)).toMatchObject({ total: 0 });
  });
  test("reports parse errors", () => {
    expect(parseIndexes("3-1", 8)).toEqual({ problem: "non-increasing order, previous: 3, current: 1" });
    expect(parseIndexes("1,1", 8)).toEqual({ problem: "non-increasing order, previous: 1, current: 1" });
    expect(parseIndexes("x", 8)).toEqual({ problem: 'cannot convert string to integer for index: "x"' });
  });
  test("is checked for overlap with another list", () => {
    expect(firstCommonIndex("0-3,6", "4-6", 8)).toBe(6);
    expect(firstCommonIndex("0-3", "4-6", 8)).toBeUndefined();
  });
});

describe("a cron schedule", () => {
  for (const schedule of ["*/5 * * * *", "0 2 1,15 jan-mar mon", "? ? ? ? ?", "10/5 * * * *", "@daily", "@every 1h30m"])
    test(`may be ${schedule}`, () => expect(scheduleProblem(schedule)).toBeUndefined());
  const invalidSchedules: [string, string][] = [
    ["* * * *", "expected exactly 5 fields, found 4: [* * * *]"],
    // The name of an Object.prototype property must not be mistaken for a predefined schedule such as "@daily".
    ["toString", "expected exactly 5 fields, found 1: [toString]"],
    ["60 * * * *", "end of range (60) above maximum (59): 60"],
    ["* * 0 * *", "beginning of range (0) below minimum (1): 0"],
    ["5-3 * * * *", "beginning of range (5) beyond end of range (3): 5-3"],
    ["*/0 * * * *", "step of range should be a positive number: */0"],
    ["a * * * *", 'failed to parse int from a: strconv.Atoi: parsing "a": invalid syntax'],
    ["1-2-3 * * * *", "too many hyphens: 1-2-3"],
    [
      "99999999999999999999 * * * *",
      'failed to parse int from 99999999999999999999: strconv.Atoi: parsing "99999999999999999999": value out of range',
    ],
    ["@fortnightly", "unrecognized descriptor: @fortnightly"],
  ];
  for (const [schedule, problem] of invalidSchedules)
    test(`cannot be ${schedule}`, () => expect(scheduleProblem(schedule)).toBe(problem));
});

describe("a CronJob", () => {
  const cronJob = (spec: Fields = {}, name = "web") => ({
    metadata: { name },
    spec: { schedule: "0 2 * * *", jobTemplate: { spec: { template: template() } }, ...spec },
  });

  test("is accepted with a time zone", () => {
    expect(problemsOnCreate(cronJobKind, cronJob({ timeZone: "Europe/Berlin" }))).toEqual([]);
  });

  test("is rejected for an invalid time zone, an explicit selector or an overlong name", () => {
    expect(problemsOnCreate(cronJobKind, cronJob({ schedule: "TZ=UTC 0 2 * * *" }))).toEqual([
      'spec.schedule: Invalid value: "TZ=UTC 0 2 * * *": cannot use TZ or CRON_TZ in schedule, use timeZone field instead',
    ]);
    expect(problemsOnCreate(cronJobKind, cronJob({ timeZone: "Mars/Base" }))).toEqual([
      'spec.timeZone: Invalid value: "Mars/Base": unknown time zone Mars/Base',
    ]);
    const spec = { template: template(), selector: {} };
    expect(problemsOnCreate(cronJobKind, cronJob({ jobTemplate: { spec } }))).toEqual([
      "spec.jobTemplate.spec.selector: Invalid value: {}: `selector` will be auto-generated",
    ]);
    const longName = "x".repeat(53);
    expect(problemsOnCreate(cronJobKind, cronJob({}, longName))).toEqual([
      `metadata.name: Invalid value: "${longName}": must be no more than 52 characters`,
    ]);
  });
});

test("a name that is not a DNS label gets a warning on create only", () => {
  const object = { metadata: { name: "web.example" } };
  const old = storedObject(jobKind, job());
  for (const kind of [jobKind, cronJobKind, deploymentKind, replicaSetKind, podKind])
    expect(kind.warnings?.(object)[0]).toStartWith("metadata.name: this is used in ");
  expect(jobKind.warnings?.(object, old)).toEqual([]);
});
