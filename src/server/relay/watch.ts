/** Follows the relay's record and the cluster's key, for this server's proxy. */
import type { ObjectName } from "../../client/client.ts";
import { Informer, type InformerOptions } from "../../client/informer.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { RelaySource } from "../../proxy/relay_plan.ts";
import { relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { readListRevision, readRelay } from "../../wherry_api/networking/relay_config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { privateKeyIn, relayKeySecret } from "./cluster_key.ts";
import { QuorumWatch } from "./quorum_watch.ts";
import { type RosterEntries, readRoster } from "./roster.ts";

export const selecting = ({ namespace, name }: ObjectName) => ({ namespace, fieldSelector: `metadata.name=${name}` });

export function watchRelay(
  options: InformerOptions & { hasQuorum(): boolean },
  entries: RosterEntries,
  lifecycle: Lifecycle,
): RelaySource {
  const configMaps = new Informer(configMapKind, { ...options, select: selecting(relayConfigMap) });
  const secrets = new Informer(secretKind, { ...options, select: selecting(relayKeySecret) });
  for (const informer of [configMaps, secrets])
    lifecycle.trackTask("the relay's record", informer.run(lifecycle.stopSignal));
  const listeners: (() => void)[] = [];
  const notify = () => {
    for (const listener of listeners) listener();
  };
  const quorum = new QuorumWatch(options.clock, options.hasQuorum, notify);
  const recordChanged = () => {
    // A cluster without a relay sets no timer.
    if (readRelay(configMaps.list()[0]).isActive && !lifecycle.stopSignal.aborted) quorum.start();
    else quorum.stop();
    notify();
  };
  for (const informer of [configMaps, secrets])
    informer.on({ add: recordChanged, update: recordChanged, delete: recordChanged });
  lifecycle.stopSignal.addEventListener("abort", () => quorum.stop(), { once: true });
  return {
    synced: Promise.all([configMaps.synced, secrets.synced]),
    onChange(listener) {
      listeners.push(listener);
    },
    current() {
      const [configMap] = configMaps.list();
      const { relay, isActive, published } = readRelay(configMap);
      if (relay === undefined || !isActive) return undefined;
      const roster = readRoster(configMap);
      const clusterKey = privateKeyIn(secrets.list()[0]);
      const server = entries.own();
      // A server that has just joined waits for the leader to list it.
      if (clusterKey === undefined || !roster?.servers.includes(server)) return undefined;
      const { address, publicKey: relayKey, claim } = relay;
      return {
        address,
        relayKey,
        clusterKey,
        server,
        roster: { claim, ...roster },
        published,
        listRevision: readListRevision(configMap),
        ...(quorum.isCutOff && { isStandby: true }),
      };
    },
  };
}
