/** Checks whether clients can reach the applications through their Services and Ingresses, for use in alerts. */

import { clusterApps } from "../../additions/diagnosis/apps.ts";
import { ingressEventSelector, tlsSecretSelector } from "../../additions/diagnosis/causes/ingress_causes.ts";
import type { Finding } from "../../additions/diagnosis/finding.ts";
import type { Applications } from "../../additions/diagnosis/findings/application_findings.ts";
import { unreachableOrStuckAppFindings } from "../../additions/diagnosis/findings/health_findings.ts";
import type { Client } from "../../client/client.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";

export async function reachabilityFindings(client: Client, workloads: Applications, nowMs: number): Promise<Finding[]> {
  const [replicaSets, services, ingresses, events, tlsSecrets] = await Promise.all([
    client.list(replicaSetKind),
    client.list(serviceKind),
    client.list(ingressKind),
    client.list(eventKind, { fieldSelector: ingressEventSelector }),
    client.list(secretKind, { fieldSelector: tlsSecretSelector }),
  ]);
  const routes = { services: services.items, ingresses: ingresses.items };
  const objects = { ...workloads, ...routes, replicaSets: replicaSets.items, cronJobs: [] };
  return unreachableOrStuckAppFindings(
    clusterApps(objects, nowMs, { events: events.items, tlsSecrets: tlsSecrets.items }),
  );
}
