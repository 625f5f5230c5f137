/** Decides whether a candidate may get traffic. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readDomainChecks, readPortChecks } from "../../../client/rest/checks.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { GateRefusal } from "../../../wherry_api/deploy/gate.ts";
import type { DomainCheck } from "../../../wherry_api/networking/checks.ts";
import { objectName } from "../../compose/names.ts";
import { baselineOfTrial, compareDomain, comparePorts } from "../readiness/baseline.ts";
import { listRecords } from "../record/store.ts";
import { readReleases } from "../releases/ledger.ts";

/** A route that is closed or taken says nothing about the pod. The trial judges it. */
const reachesPod = ({ result, cause, isLoop }: DomainCheck) => isLoop || (result !== "notServed" && cause !== "closed");

/** Returns undefined if the pod passes. Throws if it cannot be checked now. */
export async function checkCandidate(api: RestClient, { metadata }: Observed<Pod>): Promise<GateRefusal | undefined> {
  const { namespace = "", name: pod, labels = {} } = metadata;
  const trial = await readOpenTrial(api, namespace, labels[composeProjectLabel]);
  if (trial === undefined) return undefined;
  const baseline = baselineOfTrial(trial);
  const { outdated = [] } = trial;
  const [domains, ports] = await Promise.all([
    Object.keys(baseline.domains).length > 0 ? readDomainChecks(api, namespace, { pod }) : [],
    readPortChecks(api, namespace, { isFresh: true }),
  ]);
  const closed = comparePorts(baseline, {
    workload: { apiVersion: "apps/v1", kind: "Deployment", name: labels["app.kubernetes.io/name"] ?? "" },
    checks: ports.filter((one) => one.pod === pod && !outdated.includes(String(one.port))),
  });
  if (closed && !closed.isNew) return { reason: closed.isLoopback ? "Failing" : "Starting", message: closed.message };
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

/** An automatic rollback resumes an older trial. Its baseline is ignored, because it could pass the refused pod. */
async function readOpenTrial(api: RestClient, namespace: string, project: string | undefined) {
  const records = await listRecords(api, namespace);
  const id = records.find(({ id }) => id.type === "compose" && objectName(id.name) === project)?.id;
  const releases = id === undefined ? [] : await readReleases(api, { ...id, namespace });
  const trial = releases.find((one) => one.trial !== undefined && !one.isAutomatic)?.trial;
  return trial && { ...trial, outdated: releases.find((one) => one.trial !== undefined)?.trial?.outdated };
}
