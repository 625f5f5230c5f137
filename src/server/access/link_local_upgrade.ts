/** After an upgrade, lists the apps that keep link-local addresses, and then closes those for all other apps. */
import { projectRecordName, recordLabel } from "../../apps/model/record/keys.ts";
import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { limitsOf } from "../../wherry_api/access/limits.ts";
import { isLimitsPolicy } from "../../wherry_api/access/names.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import {
  closesLinkLocalByDefault,
  linkLocalDefaultAnnotation,
  linkLocalKeptAnnotation,
} from "../../wherry_api/networking/link_local.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";

interface Options {
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
}

const retryMs = 5000;

/** Runs on the leader. The last write commits the change, so the next leader can start again. Never throws. */
export async function closeLinkLocalForNewApps({ client, clock, log }: Options, signal: AbortSignal): Promise<void> {
  const annotate = (name: string, annotations: Record<string, string>) =>
    client.patch(namespaceKind, { name }, "application/merge-patch+json", { metadata: { annotations } });
  for (let hasFailed = false; !signal.aborted; hasFailed = true)
    try {
      if (closesLinkLocalByDefault(await client.get(namespaceKind, { name: "kube-system" }))) return;
      for (const [namespace, apps] of await findAppsThatReachLinkLocal(client))
        await annotate(namespace, { [linkLocalKeptAnnotation]: apps.join() });
      await annotate("kube-system", { [linkLocalDefaultAnnotation]: "closed" });
      return;
    } catch (error) {
      log[hasFailed || signal.aborted ? "debug" : "warn"]("cannot close link-local addresses for new apps; retrying", {
        error: describeError(error),
      });
      await sleep(clock, retryMs, signal);
    }
}

/** The apps by namespace. A stopped app has only its record, and one of the first versions has only its workloads. */
async function findAppsThatReachLinkLocal(client: Client): Promise<Map<string, string[]>> {
  const ofApps = { labelSelector: composeProjectLabel };
  const [namespaces, policies, records, ...workloads] = await Promise.all([
    client.listAll(namespaceKind),
    client.listAll(networkPolicyKind),
    client.listAll(configMapKind, { labelSelector: `${recordLabel}=compose` }),
    client.listAll(deploymentKind, ofApps),
    client.listAll(daemonSetKind, ofApps),
    client.listAll(cronJobKind, ofApps),
    client.listAll(podKind, ofApps),
  ]);
  const apps = [
    ...records.items.map(({ metadata }) => ({
      namespace: metadata.namespace,
      app: metadata.name.slice(projectRecordName("").length),
    })),
    ...workloads.flatMap(({ items }) =>
      items.map(({ metadata }) => ({
        namespace: metadata.namespace,
        app: metadata.labels?.[composeProjectLabel] ?? "",
      })),
    ),
  ];
  const isLimited = (name: string) =>
    policies.items.some(
      (one) => one.metadata.namespace === name && isLimitsPolicy(one) && !limitsOf(name, one).isPending,
    );
  const appsByNamespace = new Map<string, string[]>();
  for (const namespace of namespaces.items) {
    const { name } = namespace.metadata;
    const own = new Set(apps.filter((one) => one.namespace === name).map(({ app }) => app));
    if (own.size > 0 && !isFork(namespace) && !isLimited(name)) appsByNamespace.set(name, [...own].sort());
  }
  return appsByNamespace;
}
