/**
 * Judges an app's current release with the new version of its database, while nobody can write. See
 * apps/apply/databases/DESIGN.md.
 */
import { readPortChecks } from "../../../client/rest/checks.ts";
import { hasServicePort, stopAll } from "../../apply/databases/pause.ts";
import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import { startWorkload } from "../../apply/workloads/run_steps.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { dependenciesOf, podTemplateOf } from "../../model/objects/usage.ts";
import { containersOf, isKind, isServiceOf } from "../../model/objects/workloads.ts";
import { baselineOf, keptBaseline, withFixedProbe } from "../../model/readiness/baseline.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readSite } from "../../model/readiness/site.ts";
import { type LiveWorkload, readWorkloads } from "../../model/readiness/workloads.ts";
import { isDatabase, sharedNetworksOf } from "../../model/record/database_container.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";
import { judgeCopy } from "./copy.ts";
import { failureText } from "./rules.ts";

const namesOf = (services: readonly LiveObject[]) => services.map(({ name }) => name).join(", ");

/** Call it before the pause. The returned function starts the services, compares them with now, and stops them. */
export async function prepareUpgradeCheck(
  context: DeployContext,
  { objects }: ClusterSnapshot,
  id: DeploymentId,
  project: string | undefined,
  timeoutMs: number,
): Promise<() => Promise<void>> {
  const { api, clock } = context;
  const services = objects.filter(
    (one) => isServiceOf(project, one) && !isKind(one, "Job") && !isDatabase(one.object, objects),
  );
  const workloads = await readWorkloads(api, services.map(refOf), clock.now());
  const liveOf = ({ name }: LiveObject) => workloads.filter(({ ref }) => ref.name === name);
  const ready = services.filter((one) => liveOf(one).some((live) => readinessOf(live, clock.now()).stage === "ready"));
  const dependsOn = ({ object }: LiveObject, { name }: LiveObject) => Object.hasOwn(dependenciesOf(object), name);
  const servers = new Set(ready.filter((one) => hasServicePort(objects, one) || usesHost(one)));
  for (const server of servers)
    for (const one of ready)
      if (!servers.has(one) && dependsOn(server, one) && (await listens(context, liveOf(one)))) servers.add(one);
  const open = new Set([...servers].filter((one) => usesHost(one) || sharedNetworksOf(one.object).length > 0));
  if (open.size > 0) {
    const reachable = namesOf([...open]);
    for (const other of open) for (const one of servers) if (dependsOn(one, other)) open.add(one);
    const text = `${namesOf([...open])} cannot be checked during the stop, because ${reachable} would be open to visitors, on a port of the host or a shared network`;
    await context.report({ type: "note", code: "NotCheckedDuringStop", text });
  }
  const judged = [...servers].filter((one) => !open.has(one));
  if (judged.length === 0) return async () => {};
  const refs = judged.map(refOf);
  const site = await readSite(api, refs, judged.flatMap(liveOf), { isAsked: () => true });
  const baseline = withFixedProbe(baselineOf(site, keptBaseline(await readReleases(api, id))));

  return async () => {
    const say = (text: string) => context.report({ type: "progress", text });
    await say(`checking ${namesOf(judged)} with the new version, without visitors`);
    for (const target of judged)
      await startWorkload(context, { type: "start", target, replacesPods: false }, new Map());
    const { own } = await judgeCopy(context, { objects: refs, baseline, timeoutMs, servesForMs: 5000 });
    const issue = own.find(({ isFailing }) => isFailing) ?? own[0];
    if (issue === undefined) return stopAll(context, judged);
    for (const line of await lastLogLines(context, issue.object, {})) await say(`  ${issue.object.name} | ${line}`);
    const stopped = ready.filter((one) => !servers.has(one));
    const hint = `. It was checked without ${namesOf(stopped)}. If it needs one of those, first deploy that with "expose"`;
    throw new Error(
      `the app fails with the new version: ${failureText(issue, { type: "compose" })}${stopped.length > 0 ? hint : ""}`,
    );
  };
}

const usesHost = ({ object }: LiveObject) =>
  podTemplateOf(object)?.spec.hostNetwork ||
  containersOf(object).some(({ ports }) => ports?.some(({ hostPort }) => hostPort));

/** Tells a backend that declares no port, such as PHP's, from a worker. */
async function listens({ api }: DeployContext, [workload]: readonly LiveWorkload[]): Promise<boolean> {
  const pod = workload?.currentPods?.[0]?.metadata;
  const checks = pod ? await readPortChecks(api, pod.namespace, { pod: pod.name, isFresh: true }) : [];
  return checks.every(({ listening }) => listening.some(({ address }) => !/^(127\.|::1$)/.test(address)));
}
