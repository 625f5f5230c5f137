/** Decides whether a candidate may get traffic. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readDomainChecks, readPortChecks } from "../../../client/rest/checks.ts";
import { readList } from "../../../client/rest/object.ts";
import { isReady } from "../../../health/diagnosis/pod_view.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { GateRefusal } from "../../../wherry_api/deploy/gate.ts";
import type { DomainCheck } from "../../../wherry_api/networking/checks.ts";
import { composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { objectName } from "../../compose/project/names.ts";
import {
  baselineOfChecks,
  compareDomain,
  comparePorts,
  hasAnsweredHttp,
  isAnswer,
  reachesPod,
  withImprovements,
} from "../../model/readiness/baseline.ts";
import { readPodChecks } from "../../model/readiness/site.ts";
import { listRecords } from "../../model/record/store.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { type Baseline, baselineOfTrial } from "../../model/releases/release.ts";

/** What a candidate is compared with. */
export interface Expectation {
  readonly baseline: Baseline;
  /** The hosts and ports that the deploy changes only after the rollout. */
  readonly outdated: readonly string[];
}

/** Checks the app's domains while the candidate stands in for the old pods. See tryout.ts. */
export type TryOut = (expectation: Expectation) => Promise<GateRefusal | undefined>;

/** Returns undefined if the pod passes. Throws if it cannot be checked now. */
export async function checkCandidate(
  api: RestClient,
  candidate: Observed<Pod>,
  tryOut: TryOut,
): Promise<GateRefusal | undefined> {
  const { namespace = "", name: pod, labels = {} } = candidate.metadata;
  const expectation = await readExpectation(api, namespace, labels[composeProjectLabel]);
  if (expectation === undefined) return undefined;
  const { baseline, outdated } = expectation;
  const service = labels[composeServiceLabel] ?? "";
  const ports = await readPortChecks(api, namespace, { isFresh: true });
  const closed = comparePorts(baseline, {
    workload: { apiVersion: "apps/v1", kind: "Deployment", name: service },
    checks: ports.filter((one) => one.pod === pod && !outdated.includes(String(one.port))),
  });
  if (closed && !closed.isNew) return { reason: closed.isLoopback ? "Failing" : "Starting", message: closed.message };
  // After the ports, because a pod that does not listen yet shows no protocol, and would get no tryout.
  const isChecked = Object.keys(baseline.domains).length > 0 || hasAnsweredHttp(baseline, service);
  const checks = isChecked ? await readPodChecks(api, candidate) : [];
  const live = checks.some(({ isChosenPath, isIndirect }) => isChosenPath && !isIndirect)
    ? await readDomainChecks(api, namespace, { isFresh: true })
    : [];
  const ofOthers = live.filter(({ service }) => !checks.some((one) => one.service?.name === service?.name));
  const refusal =
    refusalOf(expectation, checks, ofOthers) ??
    (await compareWithOldPod(api, candidate, expectation, checks, ofOthers));
  const needsTryout = checks.some(speaksNoHttp) && Object.values(baseline.domains).some(isAnswer);
  return refusal ?? (needsTryout ? tryOut(expectation) : undefined);
}

const speaksNoHttp = ({ isIndirect, cause }: DomainCheck) => isIndirect && (cause === "notHttp" || cause === "timeout");

/** `ofOthers` are the checks of the app's other services. */
export function refusalOf(
  { baseline, outdated }: Expectation,
  checks: readonly DomainCheck[],
  ofOthers: readonly DomainCheck[] = [],
): GateRefusal | undefined {
  // An app may reject a domain that it no longer has, but a server error would show on the new one too.
  const counts = ({ host, result }: DomainCheck) => !outdated.includes(host) || result === "serverError";
  for (const check of checks.filter(reachesPod).filter(counts)) {
    const comparison = compareDomain(baseline, check, [...checks, ...ofOthers]);
    if (comparison.verdict === "worse")
      return { reason: comparison.isDefinitive ? "Failing" : "Starting", message: comparison.message };
  }
  return undefined;
}

/** The old version may have been down for a moment when the baseline was taken, and have recovered since. */
async function compareWithOldPod(
  api: RestClient,
  candidate: Observed<Pod>,
  { baseline, outdated }: Expectation,
  checks: readonly DomainCheck[],
  ofOthers: readonly DomainCheck[],
): Promise<GateRefusal | undefined> {
  if (checks.every((check) => speaksNoHttp(check) || /^2/.test(`${check.status}`))) return undefined;
  const { namespace, labels = {} } = candidate.metadata;
  const labelSelector = [composeProjectLabel, composeServiceLabel].map((key) => `${key}=${labels[key]}`).join(",");
  const old = (await readList(api, podKind, namespace, { labelSelector })).find(isReady);
  if (old === undefined) return undefined;
  const now = baselineOfChecks(await readPodChecks(api, old));
  return refusalOf({ baseline: withImprovements(baseline, now), outdated }, checks, ofOthers);
}

/** An automatic rollback resumes an older trial. Its baseline is ignored, because it could pass the refused pod. */
async function readExpectation(
  api: RestClient,
  namespace: string,
  project: string | undefined,
): Promise<Expectation | undefined> {
  const records = await listRecords(api, namespace);
  const id = records.find(({ id }) => id.type === "compose" && objectName(id.name) === project)?.id;
  const releases = id === undefined ? [] : await readReleases(api, { ...id, namespace });
  const trial = releases.find((one) => one.trial !== undefined && !one.isAutomatic)?.trial;
  const { outdated = [] } = releases.find((one) => one.trial !== undefined)?.trial ?? {};
  return trial && { baseline: baselineOfTrial(trial), outdated };
}
