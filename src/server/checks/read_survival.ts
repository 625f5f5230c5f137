/** Collects what `judgeSurvival` needs: the objects, the servers' images, the DNS records and the scheduler's view. */

import { recordLabel } from "../../apps/model/record/keys.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import { anyObject } from "../../client/rest/object.ts";
import { takeInventory } from "../../cluster/inventory/inventory.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import { imagesUsedBy } from "../../data/volumes/backup/images_in_use.ts";
import { withPlacementChecker } from "../../data/volumes/groups/placement.ts";
import { readInventoryInput } from "../../data/volumes/groups/read_inventory.ts";
import { isMovableComposePod } from "../../data/volumes/groups/volume_pods.ts";
import { obstacleOn } from "../../data/volumes/replication/obstacles.ts";
import { withinTime } from "../../env/clock.ts";
import { type ClusterApp, clusterApps } from "../../health/diagnosis/apps.ts";
import { outsideForks } from "../../health/diagnosis/outside_forks.ts";
import {
  domainsOf,
  hasLostMember,
  isService,
  judgeSurvival,
  type Membership,
} from "../../health/diagnosis/survival/survival.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import type { SurvivalReport } from "../../wherry_api/cluster/survival.ts";
import { appKeyOf, appsWithFailover } from "../../wherry_api/deploy/failover.ts";
import { relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { readRelay, relayedDomains } from "../../wherry_api/networking/relay_config.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { findImages } from "../images/operations.ts";
import { isSpreadImage } from "../images/spread.ts";
import { type ClusterCheckOptions, clusterChecks } from "./cluster_checks.ts";

export interface SurvivalOptions extends ClusterCheckOptions {
  readonly floatingAddress: string | undefined;
  /** Undefined with an external etcd. */
  membership(): Membership | undefined;
  serverNames(): readonly string[];
  resolveHost(host: string): Promise<readonly string[]>;
}

/** `wherry status` waits for both. */
const lookupTimeoutMs = 2000;
const imagesTimeoutMs = 5000;

export async function readSurvival(options: SurvivalOptions): Promise<SurvivalReport> {
  const { client, clock, floatingAddress } = options;
  const membership = options.membership();
  if ((membership?.members ?? options.serverNames()).length < 2) return { gaps: [], apps: [] };
  const [input, allNodes, replicaSets, services, deployRecords, domainChecks] = await Promise.all([
    readInventoryInput(client),
    client.listAll(nodeKind),
    client.listAll(replicaSetKind),
    client.listAll(serviceKind),
    client.listAll(configMapKind, { labelSelector: recordLabel }),
    clusterChecks(options).domains({ isFresh: false, skipsApps: true, seesAllNamespaces: false }),
  ]);
  const { pods = [], deployments = [], statefulSets = [], daemonSets = [], jobs = [], cronJobs = [] } = input;
  const objects = {
    pods,
    deployments,
    statefulSets,
    daemonSets,
    jobs,
    cronJobs,
    replicaSets: replicaSets.items,
    services: services.items,
    ingresses: [],
  };
  const workloads = outsideForks(clusterApps(objects, clock.now(), { domainChecks }), input.namespaces);
  const toCheck = hasLostMember(membership) ? [] : workloads.filter(isService);
  const [records, lacksImageElsewhere] = await Promise.all([
    lookUp(options, domainsOf(toCheck)),
    findImageCopies(options, toCheck),
  ]);
  const relay = readRelay(await client.get(configMapKind, relayConfigMap).catch(ignoreNotFound));
  const apps = deployRecords.items.map((configMap) => parseRecord(anyObject(configMap)));
  const withFailover = appsWithFailover({ deployments, claims: input.claims ?? [], volumes: input.volumes ?? [] });
  return withPlacementChecker({ client, clock }, (placement) =>
    judgeSurvival({
      membership,
      workloads,
      floatingAddress,
      records,
      relayedDomains: relayedDomains(relay),
      lacksImageElsewhere,
      nodes: allNodes.items.filter(isNodeReady),
      items: takeInventory(input),
      movesWithApp: (pod) => withFailover.has(appKeyOf(pod) ?? "") && isMovableComposePod(pod),
      sourceOf: (namespace, name) => {
        const { owner } = apps.find((app) => app?.id.namespace === namespace && app.id.name === name) ?? {};
        return owner?.type === "source" ? owner.name : undefined;
      },
      obstacleOn: (group, node) => obstacleOn(group, node, placement.whyUnschedulable(group, node.metadata.name)),
    }),
  );
}

async function lookUp({ clock, resolveHost }: SurvivalOptions, domains: readonly string[]) {
  const lookUpOne = async (domain: string) => {
    const lookup = resolveHost(domain.replace("*", "wherry-check")).catch(() => undefined);
    return [domain, (await withinTime(clock, lookupTimeoutMs, lookup)) ?? []] as const;
  };
  return new Map(await Promise.all(domains.map(lookUpOne)));
}

/** One other server is enough, because a node gets an image that it lacks from the others. */
async function findImageCopies({ nodeRpc, serverNames }: SurvivalOptions, services: readonly ClusterApp[]) {
  const imagesOf = (pods: readonly Observed<Pod>[]) => imagesUsedBy(pods).filter(isSpreadImage);
  const images = imagesOf(services.flatMap(({ pods }) => pods));
  const servers = images.length === 0 ? [] : serverNames();
  const answers = await Array.fromAsync(
    callAll(nodeRpc, servers, findImages, { images }, { timeoutMs: imagesTimeoutMs }),
  );
  const isElsewhere = (image: string, node: string | undefined) =>
    answers.some((answer) => answer.ok && answer.nodeName !== node && answer.result.some(({ name }) => name === image));
  return (pod: Observed<Pod>) => imagesOf([pod]).some(({ name }) => !isElsewhere(name, pod.spec.nodeName));
}
