/** Collects the apps' verdicts for alerts, from the same evidence as `wherry status`. */

import type { CheckService } from "../../api/check_service.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { type ClusterObjects, clusterApps } from "../../health/diagnosis/apps.ts";
import { ingressEventSelector, tlsSecretSelector } from "../../health/diagnosis/causes/ingress_causes.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { appAlertFindings } from "../../health/diagnosis/findings/alert_findings.ts";
import { orphanDomainFindings } from "../../health/diagnosis/findings/health_findings.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { collectSavedDataFindings } from "./saved_data_findings.ts";

interface AppFindingSources {
  readonly client: Client;
  readonly checks: CheckService;
  readonly clock: Clock;
  readonly nodeRpc: NodeRpcClient;
}

export async function collectAppFindings(
  { client, checks, clock, nodeRpc }: AppFindingSources,
  workloads: Pick<ClusterObjects, "deployments" | "statefulSets" | "daemonSets" | "jobs" | "pods">,
): Promise<Finding[]> {
  const query = { isFresh: false, skipsApps: false };
  const [replicaSets, cronJobs, services, ingresses, events, tlsSecrets, domainChecks, portChecks] = await Promise.all([
    client.list(replicaSetKind),
    client.list(cronJobKind),
    client.list(serviceKind),
    client.list(ingressKind),
    client.list(eventKind, { fieldSelector: ingressEventSelector }),
    client.list(secretKind, { fieldSelector: tlsSecretSelector }),
    checks.domains({ ...query, seesAllNamespaces: true }),
    checks.ports(query),
  ]);
  const objects = {
    ...workloads,
    services: services.items,
    ingresses: ingresses.items,
    replicaSets: replicaSets.items,
    cronJobs: cronJobs.items,
  };
  const nowMs = clock.now();
  const apps = clusterApps(objects, nowMs, {
    events: events.items,
    tlsSecrets: tlsSecrets.items,
    domainChecks,
    portChecks,
  });
  return [
    ...apps.flatMap((app) => appAlertFindings(app, nowMs)),
    ...orphanDomainFindings(apps, domainChecks, nowMs).map((finding) =>
      finding.severity === "high" ? { ...finding, isOutage: true } : finding,
    ),
    ...(await collectSavedDataFindings(client, nodeRpc, workloads)),
  ];
}
