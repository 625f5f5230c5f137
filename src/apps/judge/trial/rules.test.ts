import { expect, test } from "bun:test";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { databaseSetupCondition } from "../../../wherry_api/deploy/database_setup.ts";
import type { DomainCheck, PortCheck } from "../../../wherry_api/networking/checks.ts";
import { composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { withLastApplied } from "../../model/patch/last_applied.ts";
import type { Answer } from "../../model/readiness/baseline.ts";
import { noSite } from "../../model/readiness/site.ts";
import { deploymentWith, nowMs, type PodState, webRef } from "../../model/readiness/workloads.test_support.ts";
import type { Release } from "../../model/releases/release.ts";
import { withVerdict } from "./driver.ts";
import { judgeTrial, type Observation, openTrial } from "./rules.ts";

const route = { apiVersion: "networking.k8s.io/v1", kind: "Ingress", namespace: "shop", name: "web" };

function domain(result: DomainCheck["result"], more: Partial<DomainCheck> = {}): Partial<Observation> {
  const check = { route: { ...route, createdAt: "" }, host: "shop.test", path: "/", reason: result, result, ...more };
  return { domains: [{ check, route, workload: webRef }] };
}

function ports(results: Record<number, PortCheck["result"]>, expected: number[] = [], workload = webRef) {
  const checks = Object.entries(results).map(([port, result]) => ({
    namespace: "shop",
    pod: "web-1",
    port: Number(port),
    result,
    listening: [],
  }));
  return { ports: [{ workload, isReady: true, checks, expected }] };
}

const closedPort = (isLoopback = false) => ports({ 80: isLoopback ? "loopback" : "closed" }, [80]);
const answer = (status: number) => domain("answered", { status });
const notHttp = domain("unreachable", { cause: "notHttp" });
const error = (status: number) => domain("serverError", { status });
const ready = (seconds: number): PodState => ({ readyFor: seconds });

interface Row {
  pod?: PodState;
  site?: Partial<Observation>;
  /** The domain before the deploy. Undefined if it is new. An earlier Wherry stored only whether it answered. */
  before?: boolean | Answer;
  /** Whether port 80 listened. */
  listened?: boolean;
  isUnchanged?: boolean;
}

function judge(seconds: number, { pod = ready(seconds), site, before, listened, isUnchanged }: Row) {
  const trial = {
    startedAt: "",
    workloads: isUnchanged ? [] : [webRef],
    ...(typeof before === "boolean"
      ? { domains: { "shop.test/": before } }
      : {
          baseline: {
            domains: { ...(before && { "shop.test/": before }) },
            ports: { ...(listened !== undefined && { "Deployment/web:80": listened }) },
          },
        }),
  };
  const observation = { workloads: [deploymentWith([pod])], issues: [], ...noSite, ...site };
  const timing = { nowMs, appliedAtMs: nowMs - seconds * 1000, timeoutMs: 300_000 };
  const { state, others, warnings } = judgeTrial(trial, observation, timing);
  const blame = others.map(({ isFailing }) => (isFailing ? "another failure" : "another issue"));
  return [state, ...blame, ...warnings.map(() => "a warning")].join(", ");
}

test.each<[string, number, Row, string]>([
  ["an app that answers", 10, { site: domain("answered") }, "serving"],
  ["an app that answers", 60, { site: domain("answered") }, "passed"],
  ["a domain that cannot be checked", 60, { site: domain("notChecked") }, "passed"],
  ["a slow start", 290, { pod: {} }, "starting"],
  ["a slow start that has just ended", 130, { pod: ready(10) }, "serving"],
  ["a pod that is never ready", 300, { pod: {} }, "failed"],
  ["a crash while the database starts", 20, { pod: { crashedAgo: 0 } }, "starting"],
  ["an early crash that did not recur", 55, { pod: { crashedAgo: 40, readyFor: 39 } }, "serving"],
  ["an early crash that did not recur", 80, { pod: { crashedAgo: 65, readyFor: 64 } }, "passed"],
  ["a crash loop", 45, { pod: { crashedAgo: 0 } }, "failed"],
  ["the first crash after 30 s", 59, { pod: { crashedAgo: 28, readyFor: 27 } }, "starting"],
  ["a late crash, seen only after the restart", 80, { pod: { crashedAgo: 16, readyFor: 15 } }, "failed"],
  ["a server that has exited with 0", 45, { pod: { hasCompleted: true } }, "failed"],
  ["an unchanged service that crashes", 60, { pod: { crashedAgo: 0 }, isUnchanged: true }, "passed, another failure"],
  [
    "an unchanged service on a lost node",
    10,
    { pod: { isNodeLost: true }, isUnchanged: true },
    "serving, another failure",
  ],
  ["a domain that refuses connections", 290, { site: domain("unreachable") }, "starting"],
  ["a domain that refuses connections", 300, { site: domain("unreachable") }, "failed"],
  ["a domain that reaches SSH", 45, { site: domain("unreachable", { cause: "notHttp" }) }, "failed"],
  ["a domain that is not served", 10, { site: domain("notServed") }, "starting"],
  ["a domain that is not served", 45, { site: domain("notServed") }, "failed"],
  ["a domain that was not served before", 60, { site: domain("notServed"), before: false }, "passed, another failure"],
  ["500 after a release that answered", 10, { site: error(500), before: true }, "starting"],
  ["500 after a release that answered", 45, { site: error(500), before: true }, "failed"],
  ["500 from an unchanged service", 45, { site: error(500), before: true, isUnchanged: true }, "failed"],
  [
    "a domain whose unchanged service has gone down",
    300,
    { pod: {}, site: domain("unreachable"), before: true, isUnchanged: true },
    "failed, another issue",
  ],
  ["503 from an app that starts", 290, { site: error(503), before: true }, "starting"],
  ["503 from an app that never starts", 300, { site: error(503), before: true }, "failed"],
  ["500 on a new domain", 10, { site: error(500) }, "starting"],
  ["500 on a new domain", 60, { site: error(500) }, "passed, a warning"],
  ["503 on a new domain", 120, { site: error(503) }, "starting"],
  ["503 on a new domain", 300, { site: error(503) }, "passed, a warning"],
  ["500 as before", 60, { site: error(500), before: "error" }, "passed, another failure"],
  ["502 as before", 60, { site: error(502), before: "error" }, "serving, another issue"],
  ["404 after 200", 45, { site: answer(404), before: "success" }, "failed"],
  ["403 after 200", 45, { site: answer(403), before: "success" }, "failed"],
  ["403 as before", 60, { site: answer(403), before: "other" }, "passed"],
  ["400 after 200", 45, { site: answer(400), before: "success" }, "failed"],
  [
    "404 from a pod that has only just started",
    90,
    { pod: ready(5), site: answer(404), before: "success" },
    "starting",
  ],
  ["404 as before", 60, { site: answer(404), before: "other" }, "passed"],
  ["404 on a new domain", 60, { site: answer(404) }, "passed"],
  ["401 after 200", 60, { site: answer(401), before: "success" }, "passed, a warning"],
  ["a redirect elsewhere after 200", 60, { site: answer(302), before: "success" }, "passed, a warning"],
  ["a loop after 200", 45, { site: domain("notServed", { isLoop: true }), before: "success" }, "failed"],
  ["500 after 404", 45, { site: error(500), before: "other" }, "failed"],
  ["500 at a new path", 45, { site: domain("serverError", { status: 500, path: "/up" }), before: "success" }, "failed"],
  [
    "404 at a new --probe path",
    45,
    { site: domain("answered", { status: 404, path: "/up", isChosenPath: true }), before: "success" },
    "failed",
  ],
  ["404 at a new route", 60, { site: domain("answered", { status: 404, path: "/api" }), before: "success" }, "passed"],
  ["another protocol as before", 60, { site: notHttp, before: "notHttp" }, "passed, a warning"],
  ["another protocol after 200", 45, { site: notHttp, before: "success" }, "failed"],
  ["a host that is being released", 60, { site: domain("notServed", { isBeingReleased: true }) }, "starting"],
  ["an exposed port that listened", 290, { site: ports({ 80: "closed", 81: "open" }), listened: true }, "starting"],
  [
    "a port that listened, beside a domain",
    300,
    { site: { ...closedPort(), ...answer(200) }, listened: true },
    "failed",
  ],
  ["a port that has moved and is closed", 300, { site: ports({ 81: "closed" }), listened: true }, "failed"],
  ["a port that has moved", 60, { site: ports({ 81: "open" }), listened: true }, "passed"],
  ["a port that never listened", 60, { site: closedPort(), listened: false }, "passed"],
  ["a new unused port beside a domain", 60, { site: { ...closedPort(), ...answer(200) } }, "passed, a warning"],
  ["a changed service on a lost node", 900, { pod: { isNodeLost: true } }, "starting"],
  ["a pod that was starting on a lost node", 900, { pod: {}, site: { onLostNodes: [webRef] } }, "starting"],
  ["a published port that is closed", 290, { site: closedPort() }, "starting"],
  ["a published port that is closed", 300, { site: closedPort() }, "failed"],
  ["a port on 127.0.0.1", 45, { pod: {}, site: closedPort(true) }, "failed"],
  ["a closed port of an unchanged service", 300, { site: closedPort(), isUnchanged: true }, "passed"],
])("the trial of %s is judged after %d s", (_, seconds, row, expected) => {
  expect(judge(seconds, row)).toBe(expected);
});

test.each<[string, number, PodState, object, string]>([
  ["is not ready", 200, {}, {}, "starting"],
  ["has just started, and does not listen yet", 120, ready(110), {}, "starting"],
  ["has not listened for three minutes", 200, ready(190), {}, "failed"],
  ["has run since before the deploy", 45, ready(60), {}, "failed"],
  ["listens", 45, ready(40), ports({ 5432: "open" }, [], { ...webRef, name: "db" }), "failed"],
  ["is on a lost node", 900, ready(2000), { onLostNodes: [{ ...webRef, name: "db" }] }, "starting"],
  ["was scaled to zero", 60, {}, { replicas: 0 }, "passed"],
])("500 while the database %s is judged after %d s", (_, seconds, pod, more, expected) => {
  const { object, ...db } = deploymentWith([pod]);
  const spec = { ...(object.spec as object), ...more };
  const workloads = [
    deploymentWith([ready(seconds)]),
    { ...db, ref: { ...webRef, name: "db" }, object: { ...withLastApplied(object), spec } },
  ];
  const trial = { startedAt: "", workloads: [webRef], domains: { "shop.test/": true } };
  const observation = { workloads, issues: [], ...noSite, ...error(500), ...more };
  const timing = { nowMs, appliedAtMs: nowMs - seconds * 1000, timeoutMs: 300_000 };
  expect<string>(judgeTrial(trial, observation, timing).state).toBe(expected);
});

const release = (number: number, outcome: Release["outcome"], more: Partial<Release> = {}): Release => ({
  number,
  outcome,
  at: "",
  user: "admin",
  via: "cli",
  images: [],
  changes: [],
  ...more,
});
const open = { onTrial: [webRef], trial: { startedAt: "earlier", fallback: 1 } };
const first = { onTrial: [webRef], trial: { startedAt: "earlier" } };

test.each<[string, Release | undefined, boolean, number | undefined, string]>([
  ["no release", undefined, true, undefined, "now"],
  ["a release that has passed", release(2, "deployed"), true, 2, "now"],
  ["a release that serves on trial", release(2, "deployed", open), true, 2, "now"],
  ["a release that does not serve yet", release(2, "deployed", open), false, 1, "earlier"],
  ["a first release that does not serve yet", release(1, "deployed", first), false, 1, "now"],
  ["a failed release", release(2, "failed", open), false, 1, "earlier"],
  ["an interrupted release", release(2, "unfinished", open), true, 1, "earlier"],
  ["a failed release of an earlier Wherry", release(2, "failed"), false, undefined, "now"],
])("the fallback after %s is chosen", (_, previous, isPreviousServing, fallback, startedAt) => {
  const trial = openTrial(previous, { startedAt: "now" }, { isPreviousServing, changesPods: true });
  expect([trial.fallback, trial.startedAt]).toEqual([fallback, startedAt]);
});

test("a deploy that replaces no pod continues the open trial, and keeps its sign of a migration", () => {
  const previous = release(2, "deployed", { ...open, trial: { ...open.trial, migration: "it has run" } });
  const trial = openTrial(previous, { startedAt: "now" }, { isPreviousServing: true, changesPods: false });
  expect(trial).toMatchObject({ fallback: 1, migration: "it has run" });
});

const refused = (reason: "Starting" | "Failing"): Row => ({ pod: { refusal: { reason, message: "the cause" } } });
const silent = domain("unreachable", { reason: "the cause" });

test.each<[string, number, number, Row, string]>([
  ["no response", 10, 300, { site: silent }, "it does not answer yet"],
  ["no response just after a slow start", 100, 300, { site: silent, pod: ready(2) }, "it does not answer yet"],
  ["no response", 45, 300, { site: silent }, "the cause"],
  ["no response", 10, 10, { site: silent }, "the cause"],
  ["an error", 10, 300, { site: domain("serverError", { status: 503, reason: "the cause" }) }, "the cause"],
  ["a candidate that may be slow", 10, 300, refused("Starting"), "its new version is starting"],
  ["a candidate that may be slow", 45, 300, refused("Starting"), "the cause"],
  ["a candidate that may be slow", 10, 10, refused("Starting"), "the cause"],
  ["a failing candidate", 10, 300, refused("Failing"), "the cause"],
])("the message for %s after %d of %d s", (_, seconds, limit, { pod = ready(seconds), site }, expected) => {
  const trial = { startedAt: "", workloads: [webRef], domains: { "shop.test/": true } };
  const observation = { workloads: [deploymentWith([pod])], issues: [], ...noSite, ...site };
  const { own } = judgeTrial(trial, observation, {
    nowMs,
    appliedAtMs: nowMs - seconds * 1000,
    timeoutMs: limit * 1000,
  });
  expect(own[0]?.message).toContain(expected);
});

test("a trial that goes on expects what has worked at any of its deploys", () => {
  const baseline = (a: Answer, b: Answer) => ({ domains: { a, b }, ports: {} });
  const previous = release(1, "failed", { trial: { startedAt: "", baseline: baseline("success", "down") } });
  const fresh = { startedAt: "", baseline: baseline("error", "success") };
  const trial = openTrial(previous, fresh, { isPreviousServing: false, changesPods: true });
  expect(trial.baseline).toMatchObject(baseline("success", "success"));
});

const issue = { object: webRef, isFailing: true, message: "it has crashed" };
const passed = release(1, "deployed");
test("an incomplete release keeps the cause of its failure, but cannot recover", () => {
  const [judged] = withVerdict([release(3, "failed", open)], { startedAt: "", release: 3, workloads: [] }, issue, true);
  expect([judged?.failure, judged?.applyFailure]).toEqual([undefined, "Deployment web: it has crashed"]);
});

const crashed = release(3, "failed", { ...open, failure: "it has crashed" });

test.each<[string, Release[], typeof issue | undefined, boolean, string]>([
  ["a failure", [release(3, "deployed", open), passed], issue, true, "failed deployed"],
  ["a shared trial", [release(3, "deployed", open), release(2, "deployed", open)], issue, true, "failed failed"],
  ["a replaced release", [release(4, "deployed", open), release(3, "deployed")], issue, true, "deployed deployed"],
  ["a recovery", [crashed], undefined, true, "deployed"],
  ["a failed release that was stopped", [crashed], undefined, false, "failed"],
  ["an incomplete release whose pods run", [release(3, "failed", open)], undefined, true, "failed"],
  ["an interrupted release whose pods run", [release(3, "unfinished", open)], undefined, true, "unfinished"],
])("the verdict on %s is stored", (_, releases, failure, mayRecover, expected) => {
  const trial = { ...open.trial, release: 3, workloads: [webRef] };
  const outcomes = withVerdict(releases, trial, failure, mayRecover).map(({ outcome }) => outcome);
  expect(outcomes.join(" ")).toBe(expected);
});

test.each<[PodState, Partial<Observation>, string]>([
  [{}, closedPort(), "does not listen on port 80"],
  [{ crashedAgo: 0 }, closedPort(), "exit code"],
  [{}, {}, "its rollout has stopped"],
])("a rollout that stalls before the time limit fails with its cause (%#)", (pod, site, cause) => {
  const workload = {
    ...deploymentWith([pod]),
    rollout: { state: "stalled", reason: "its rollout has stopped" } as const,
  };
  const observation = { workloads: [workload], issues: [], ...noSite, ...site };
  const timing = { nowMs, appliedAtMs: nowMs - 599_000, timeoutMs: 600_000 };
  const { own } = judgeTrial({ startedAt: "", workloads: [webRef] }, observation, timing);
  expect(own).toMatchObject([{ isFailing: true, message: expect.stringContaining(cause) }]);
});

test.each<[string, object, RegExp]>([
  ["a volume", { persistentVolumeClaim: {} }, /trash.*wherry remove shop\/db --volumes/],
  ["a host directory", { hostPath: {} }, /empty the directory.* \/data .*wherry remove shop\/db(?! --volumes)/],
])("an unfinished setup in %s fails with the advice that fits", (_, volume, expected) => {
  const workload = deploymentWith([ready(10)]);
  const [pod] = workload.currentPods ?? [];
  const condition = { type: databaseSetupCondition, reason: "Unfinished", message: "/data" };
  Object.assign(pod ?? {}, {
    metadata: { namespace: "shop", labels: { [composeProjectLabel]: "shop", [composeServiceLabel]: "db" } },
    spec: { containers: [{ volumeMounts: [{ name: "v", mountPath: "/data" }] }], volumes: [{ name: "v", ...volume }] },
    status: { ...pod?.status, conditions: [...(pod?.status.conditions ?? []), condition] },
  });
  const observation = { workloads: [workload], issues: [], ...noSite };
  const timing = { nowMs, appliedAtMs: nowMs - 10_000, timeoutMs: 300_000 };
  expect(JSON.stringify(judgeTrial({ startedAt: "", workloads: [webRef] }, observation, timing))).toMatch(expected);
});

test.each([
  ["web-old", "its pods are being replaced"],
  ["web-1", "it crashed"],
])("while a new version starts, a failure of the pod %s is reported as %j", (name, message) => {
  const workload = deploymentWith([{}], [ready(60)]);
  Object.assign(workload.health ?? {}, { reason: "it crashed", failingPods: [{ metadata: { name } }] });
  const observation = { workloads: [workload], issues: [], ...noSite };
  const timing = { nowMs, appliedAtMs: nowMs - 5000, timeoutMs: 300_000 };
  expect(JSON.stringify(judgeTrial({ startedAt: "", workloads: [webRef] }, observation, timing))).toContain(message);
});
