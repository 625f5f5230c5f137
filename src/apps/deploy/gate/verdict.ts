/** Decides whether a candidate may get traffic. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readDomainChecks, readPortChecks } from "../../../client/rest/checks.ts";
import { readList } from "../../../client/rest/object.ts";
import { isReady } from "../../../health/diagnosis/pod_view.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type GateRefusal, gateRefusalOf } from "../../../wherry_api/deploy/gate.ts";
import { type DomainCheck, domainText } from "../../../wherry_api/networking/checks.ts";
import { objectName } from "../../compose/names.ts";
import {
  baselineOfTrial,
  compareDomain,
  comparePorts,
  looksLikeSlowStart,
  probeAdvice,
} from "../readiness/baseline.ts";
import { listRecords } from "../record/store.ts";
import { readReleases } from "../releases/ledger.ts";

const serviceLabel = "app.kubernetes.io/name";

/** A route that is closed or taken says nothing about the pod. The trial judges it. */
const reachesPod = ({ result, cause, isLoop }: DomainCheck) => isLoop || (result !== "notServed" && cause !== "closed");

/** Returns undefined if the pod passes. Throws if it cannot be checked now. */
export async function checkCandidate(api: RestClient, candidate: Observed<Pod>): Promise<GateRefusal | undefined> {
  const { namespace = "", name: pod, labels = {} } = candidate.metadata;
  const trial = await readOpenTrial(api, namespace, labels[composeProjectLabel]);
  if (trial === undefined) return undefined;
  const baseline = baselineOfTrial(trial);
  const { outdated = [] } = trial;
  const [domains, ports] = await Promise.all([
    Object.keys(baseline.domains).length > 0 ? readDomainChecks(api, namespace, { pod }) : [],
    readPortChecks(api, namespace, { isFresh: true }),
  ]);
  const closed = comparePorts(baseline, {
    workload: { apiVersion: "apps/v1", kind: "Deployment", name: labels[serviceLabel] ?? "" },
    checks: ports.filter((one) => one.pod === pod && !outdated.includes(String(one.port))),
  });
  if (closed && !closed.isNew) return { reason: closed.isLoopback ? "Failing" : "Starting", message: closed.message };
  if (domains.some(({ isIndirect }) => isIndirect)) return compareWithOldPod(api, candidate, domains);
  const live = domains.some(({ isChosenPath }) => isChosenPath)
    ? await readDomainChecks(api, namespace, { isFresh: true })
    : [];
  const ofOthers = live.filter(({ service }) => !domains.some((one) => one.service?.name === service?.name));
  // An app may reject a domain that it no longer has, but a server error would show on the new one too.
  const counts = ({ host, result }: DomainCheck) => !outdated.includes(host) || result === "serverError";
  for (const check of domains.filter(reachesPod).filter(counts)) {
    const comparison = compareDomain(baseline, check, [...domains, ...ofOthers]);
    if (comparison.verdict === "worse")
      return { reason: comparison.isDefinitive ? "Failing" : "Starting", message: comparison.message };
  }
  return undefined;
}

/**
 * For a service without a domain. The baseline does not show what it answered, and it may not be meant to serve these
 * pages, so only a server error counts, and only if the old pod answers the same request without one.
 */
async function compareWithOldPod(
  api: RestClient,
  candidate: Observed<Pod>,
  checks: readonly DomainCheck[],
): Promise<GateRefusal | undefined> {
  const errors = checks.filter(({ result }) => result === "serverError");
  if (errors.length === 0) return undefined;
  const { namespace, labels = {} } = candidate.metadata;
  const labelSelector = [composeProjectLabel, serviceLabel].map((key) => `${key}=${labels[key]}`).join(",");
  const old = (await readList(api, podKind, namespace, { labelSelector })).find(isReady);
  if (old === undefined) return gateRefusalOf(candidate);
  const before = await readDomainChecks(api, namespace, { pod: old.metadata.name });
  const worse = errors.find(({ host, path }) =>
    before.some((one) => one.host === host && one.path === path && one.result === "answered"),
  );
  if (worse === undefined) return undefined;
  return {
    reason: looksLikeSlowStart(worse) ? "Starting" : "Failing",
    message: `it answers a request for ${domainText(worse)} with status ${worse.status}, and the old version does not${probeAdvice}`,
  };
}

/** An automatic rollback resumes an older trial. Its baseline is ignored, because it could pass the refused pod. */
async function readOpenTrial(api: RestClient, namespace: string, project: string | undefined) {
  const records = await listRecords(api, namespace);
  const id = records.find(({ id }) => id.type === "compose" && objectName(id.name) === project)?.id;
  const releases = id === undefined ? [] : await readReleases(api, { ...id, namespace });
  const trial = releases.find((one) => one.trial !== undefined && !one.isAutomatic)?.trial;
  return trial && { ...trial, outdated: releases.find((one) => one.trial !== undefined)?.trial?.outdated };
}
