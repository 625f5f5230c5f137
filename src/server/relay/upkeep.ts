/** The leader's loop, which keeps the roster current and takes removed apps off the list. */
import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import { sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { childAbortController, untilAborted } from "../../lib/abort.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { consoleHosts, consoleIngressRef } from "../../wherry_api/networking/console_ingress.ts";
import { type Owner, type Published, relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { isSameOwner } from "../../wherry_api/networking/relay_change.ts";
import { readRelay } from "../../wherry_api/networking/relay_config.ts";
import type { RelayContext } from "./enrolment.ts";
import { updateRelay } from "./record.ts";
import { nextRoster, readRoster } from "./roster.ts";
import { selecting } from "./watch.ts";

/** The store has no event for a change of its members. */
const rosterPollMs = 2000;

/** An app exists while it has a Service or a Deployment, which a stopped app keeps. */
async function exists(client: Client, { namespace, app }: Owner): Promise<boolean> {
  const select = { namespace, labelSelector: `${composeProjectLabel}=${app}` };
  const lists = await Promise.all([client.list(serviceKind, select), client.list(deploymentKind, select)]);
  return lists.some(({ items }) => items.length > 0);
}

async function withoutRemovedApps(client: Client, published: Published): Promise<Published> {
  const owners = [...published.domains, ...published.ports].flatMap(({ owner }) => owner ?? []);
  const removed: Owner[] = [];
  for (const owner of new Map(owners.map((one) => [`${one.namespace}/${one.app}`, one])).values())
    if (!(await exists(client, owner))) removed.push(owner);
  const hasApp = ({ owner }: { readonly owner?: Owner | undefined }) => !removed.some((one) => isSameOwner(one, owner));
  const consoleIngress = await client.get(ingressKind, consoleIngressRef).catch(ignoreNotFound);
  const ofConsole = consoleIngress === undefined ? [] : consoleHosts(consoleIngress);
  const domains = published.domains.filter((one) => (one.owner ? hasApp(one) : ofConsole.includes(one.domain)));
  return { ...published, domains, ports: published.ports.filter(hasApp) };
}

/** Watches no apps, and sets no timer, until the cluster has a relay. */
export async function runRelayUpkeep(
  context: RelayContext & { readonly log: Log },
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, log, entries } = context;
  let waiting = childAbortController(signal);
  let mayHaveLostApp = true;
  const recheckApps = () => {
    mayHaveLostApp = true;
    waiting.abort();
  };
  const configMaps = new Informer(configMapKind, { ...context, select: selecting(relayConfigMap) });
  configMaps.on({ add: recheckApps, update: recheckApps });
  const watches = [configMaps.run(signal)];
  const watchApps = () => {
    const options = { ...context, select: { labelSelector: composeProjectLabel } };
    for (const informer of [new Informer(serviceKind, options), new Informer(deploymentKind, options)]) {
      informer.on({ delete: recheckApps });
      void informer.synced.then(recheckApps);
      watches.push(informer.run(signal));
    }
    const consoleIngress = new Informer(ingressKind, { ...context, select: selecting(consoleIngressRef) });
    consoleIngress.on({ update: recheckApps, delete: recheckApps });
    watches.push(consoleIngress.run(signal));
  };
  const sync = async () => {
    const roster = readRoster(configMaps.list()[0]);
    if (!mayHaveLostApp && nextRoster(roster, entries.all(), clock.now()) === roster) return;
    mayHaveLostApp = false;
    await updateRelay(context, async (stored) => ({
      ...stored,
      published: await withoutRemovedApps(client, stored.published),
      roster: nextRoster(stored.roster, entries.all(), clock.now()),
    })).catch((error: unknown) => {
      mayHaveLostApp = true;
      log.debug("cannot update the relay's record; retrying", { error: describeError(error) });
    });
  };

  while (!signal.aborted) {
    if (waiting.signal.aborted) waiting = childAbortController(signal);
    if (readRelay(configMaps.list()[0]).relay === undefined) {
      await untilAborted(waiting.signal);
      continue;
    }
    if (watches.length === 1) watchApps();
    await sync();
    await sleep(clock, rosterPollMs, waiting.signal);
  }
  await Promise.all(watches);
}
