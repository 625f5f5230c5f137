import { expect, test } from "bun:test";
import type { AnyObject } from "../../../client/rest/object.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { scheduledForLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { postgresImagesCondition } from "../../../wherry_api/deploy/postgres_image.ts";
import { dependsOnAnnotation } from "../../compose/service/context.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { withLastApplied } from "../../model/patch/last_applied.ts";
import type { Release } from "../../model/releases/release.ts";
import { describeMigrationRisk, findPendingOneShotStep } from "./migration.ts";

const before = "2026-01-01T09:00:00Z";
const startedAt = "2026-01-01T10:00:00Z";
const after = "2026-01-01T10:00:05Z";
const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
const volumeMounts = [{ name: "data", mountPath: "/data" }];

interface Options {
  image?: string;
  hasVolume?: boolean;
  init?: object;
  createdAt?: string;
  phase?: string;
  hasStarted?: boolean;
}

const podSpec = ({ image = "app:1", hasVolume = false, init }: Options) => ({
  containers: [{ name: "app", image, ...(hasVolume && { volumeMounts }) }],
  ...(init && { initContainers: [{ name: "init", image: "init:1", ...init }] }),
  ...(hasVolume && { volumes }),
});

function live(kind: AnyKind, name: string, fields: object, metadata = {}) {
  const object = { apiVersion: kind.apiVersion, kind: kind.kind, ...fields };
  return {
    kind,
    namespace: "shop",
    name,
    object: withLastApplied({ ...object, metadata: { name, namespace: "shop", uid: name, ...metadata } }),
  };
}

const workload = (kind: AnyKind, options = {}, fields = {}) =>
  live(kind, "app", { spec: { template: { spec: podSpec(options) } }, ...fields }, { creationTimestamp: after });

function pod({ createdAt = after, phase = "Running", hasStarted = true, ...options }: Options = {}) {
  const state = hasStarted ? { running: {} } : { waiting: {} };
  const status = {
    phase,
    containerStatuses: [{ name: "app", state }],
    ...(options.init && { initContainerStatuses: [{ name: "init", state }] }),
  };
  const metadata = { creationTimestamp: createdAt, ownerReferences: [{ uid: "app" }] };
  return live(podKind, "app-1", { spec: podSpec(options), status }, metadata);
}

const fallback = (more = {}): Release => ({
  number: 1,
  at: before,
  user: "admin",
  via: "cli",
  outcome: "deployed",
  changes: [],
  images: [
    { workload: "Deployment/app", container: "app", image: "app:1" },
    { workload: "Deployment/app", container: "init", image: "init:1" },
  ],
  ...more,
});
const deployment = (options = {}) => [workload(deploymentKind, options), pod(options)];
const trialOf = (objects: LiveObject[], more = {}) => ({
  startedAt,
  workloads: objects.slice(0, 1).map(refOf),
  ...more,
});
const from = (objects: AnyObject[] = []) => ({ old: { objects, services: [] }, next: [] });
const hasRun = "the one-shot step app has run";

test.each([
  ["a stateless service with a new image", deployment({ image: "app:2" }), undefined],
  ["the same image on a volume", deployment({ hasVolume: true }), undefined],
  ["a new image on a volume", deployment({ image: "app:2", hasVolume: true }), "a new image on a volume"],
  ["a new image that has not started", deployment({ image: "app:2", hasVolume: true, hasStarted: false }), undefined],
  ["a Job that has started", [workload(jobKind), pod()], hasRun],
  ["a Job that has not started", [workload(jobKind), pod({ hasStarted: false })], undefined],
  ["a new Job whose pods are gone", [workload(jobKind)], hasRun],
  ["a Job's pod from before the trial", [live(jobKind, "app", {}), pod({ createdAt: before })], undefined],
  ["a CronJob that ran", [workload(cronJobKind, {}, { status: { lastScheduleTime: after } })], "CronJob app has run"],
  ["a CronJob that ran earlier", [workload(cronJobKind, {}, { status: { lastScheduleTime: before } })], undefined],
  ["a service that exited with 0", deployment({ phase: "Succeeded" }), hasRun],
  ["an unchanged init container", deployment({ init: {} }), undefined],
  ["an init container with a new image", deployment({ init: { image: "init:2" } }), "with a new image"],
  ["an init container with a new command", deployment({ init: { args: ["up"] } }), "with a new command"],
])("the risk of a migration is judged for %s", (_, objects, expected) => {
  const earlier = [workload(deploymentKind, { init: {} }).object];
  const risk = describeMigrationRisk(trialOf(objects), fallback(), from(earlier), objects);
  expect(risk).toEqual(expected && expect.stringContaining(expected));
});

test("a server that exits with 0 is no migration, and a former one-shot step that crashes is one", () => {
  const exited = deployment({ phase: "Succeeded" });
  expect(
    describeMigrationRisk(trialOf(exited, { servers: ["Deployment/app"] }), fallback(), from(), exited),
  ).toBeUndefined();
  const running = deployment();
  expect(describeMigrationRisk(trialOf(running), fallback({ completed: ["Deployment/app"] }), from(), running)).toBe(
    hasRun,
  );
});

test("a step that runs again with the same inputs is a migration only if its image is new", () => {
  const earlier = fallback({ images: [{ workload: "Job/app", container: "app", image: "app:1" }] });
  const riskWith = (image: string) => {
    const objects = [workload(jobKind), pod({ image })];
    return describeMigrationRisk(trialOf(objects, { reruns: ["Job/app"] }), earlier, from(), objects);
  };
  expect([riskWith("app:1"), riskWith("app:2")]).toEqual([undefined, hasRun]);
});

test("a Job that has disappeared may have run", () => {
  expect(describeMigrationRisk(trialOf([workload(jobKind)]), fallback(), from(), [])).toBe(hasRun);
});

test.each([
  ["a Job without a pod", [workload(jobKind)], "app"],
  ["a Job whose pod is pending", [workload(jobKind), pod({ phase: "Pending" })], "app"],
  ["a Job whose pod has failed", [workload(jobKind), pod({ phase: "Failed" })], undefined],
  ["a service whose pod is pending", deployment({ phase: "Pending" }), undefined],
])("a step that may still run is found for %s", (_, objects, expected) => {
  expect(findPendingOneShotStep(trialOf(objects), fallback(), objects)).toBe(expected);
});

test.each([
  ["the same image and command", {}, undefined],
  ["a new command", { args: ["up"] }, hasRun],
  ["a new image", { image: "app:2" }, hasRun],
  ["a new image, beside the serving version", { image: "app:2", waitsFor: "postgres" }, undefined],
  ["a new image and a new database", { image: "app:2", waitsFor: "mariadb" }, hasRun],
  ["a new image and only a cache", { image: "app:2", waitsFor: "redis" }, hasRun],
])("a release command with %s", (_, change, expected) => {
  const after = (name: string) => ({ annotations: { [dependsOnAnnotation]: `{"${name}":"service_healthy"}` } });
  const job = ({ image = "app:1", args = [] as readonly string[], waitsFor = "none" }) => {
    const metadata = { annotations: { "wherry.io/release-command": "true" } };
    const template = { metadata, spec: { containers: [{ name: "app", image, args }] } };
    return live(jobKind, "app", { spec: { template } }, after(waitsFor));
  };
  const options = { ...change, hasVolume: true };
  const labels = { "compose.wherry.io/project": "shop" };
  const web = live(
    deploymentKind,
    "web",
    { spec: { template: { spec: podSpec(options) } } },
    { ...after("app"), labels },
  );
  const { spec, status } = pod(options).object;
  const webPod = live(podKind, "web-1", { spec, status }, { ownerReferences: [{ uid: "web" }] });
  const objects = [job(change), web, pod(options), webPod];
  const titles = ["Job/app", "Deployment/web", "Deployment/postgres", "Deployment/redis"];
  const earlier = fallback({ images: titles.map((workload) => ({ workload, container: "app", image: "app:1" })) });
  const trial = { startedAt, workloads: objects.slice(0, 2).map(refOf), servers: ["Deployment/web"] };
  const { waitsFor = "none" } = { waitsFor: undefined, ...change };
  const oldWeb = live(
    deploymentKind,
    "web",
    { spec: { template: { spec: podSpec({ hasVolume: true }) } } },
    after("app"),
  );
  const databases = ["postgres", "redis"].map((name) => live(deploymentKind, name, {}));
  const old = [job({ waitsFor }), oldWeb, ...databases].map(({ object }) => object);
  expect(describeMigrationRisk(trial, earlier, from(old), objects)).toBe(expected);
});

test.each([
  ["postgres:17-trixie", "pgvector/pgvector:pg17-trixie", 17, "trixie", false],
  ["postgres:17-trixie", "pgvector/pgvector:pg17", 17, "bookworm", true],
  ["postgres:16-trixie", "acme/store:1", 17, "trixie", false],
  ["postgres:17-trixie", "acme/store:1", 16, "trixie", false],
])("whether the data of %s may have been changed by %s, which is %d on %s", (old, image, major, distribution, may) => {
  const service = workload(deploymentKind, { image, hasVolume: true });
  const running = pod({ image, hasVolume: true });
  const message = JSON.stringify({ [image]: { major, distribution, command: ["postgres"] } });
  Object.assign(Object(running.object.status), { conditions: [{ type: postgresImagesCondition, message }] });
  const earlier = fallback({ images: [{ workload: "Deployment/app", container: "app", image: old }] });
  expect(describeMigrationRisk(trialOf([service]), earlier, from(), [service, running]) !== undefined).toBe(may);
});

test.each([
  ["keeps its command line", ["cleanup"], undefined],
  ["has another command line", ["migrate"], "the CronJob app has run"],
  ["is new", undefined, "the CronJob app has run"],
])("a scheduled command that %s has run with a new image", (_, earlierArgs, expected) => {
  const schedule = (image: string, args: string[]) => {
    const spec = { jobTemplate: { spec: { template: { spec: { containers: [{ name: "app", image, args }] } } } } };
    const labels = { [scheduledForLabel]: "web" };
    return live(cronJobKind, "app", { spec, status: { lastScheduleTime: after } }, { labels });
  };
  const objects = [schedule("app:2", ["cleanup"]), pod({ image: "app:2", phase: "Succeeded" })];
  const old = earlierArgs === undefined ? [] : [schedule("app:1", earlierArgs).object];
  expect(describeMigrationRisk(trialOf(objects), fallback(), from(old), objects)).toBe(expected);
});
