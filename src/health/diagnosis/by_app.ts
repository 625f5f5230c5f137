/** Reduces the findings about an app's volumes and services to one for each fault. See "Lost servers" in DESIGN.md. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { appTitle, shortList } from "../../wherry_api/cluster/survival.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { isUnreachable } from "./causes/node_causes.ts";
import type { AppRef } from "./command_text.ts";
import { type Finding, severities } from "./finding.ts";
import { appOfClaim } from "./storage/local_volumes.ts";
import type { StorageState } from "./storage/storage_state.ts";

type Ids = readonly Finding["id"][];
const lostIds: Ids = ["VolumeOnLostNode", "VolumeOnRemovedNode"];
const standbyIds: Ids = ["AppUnprotected", "VolumeNoStandby", "VolumeBehind", "StandbyCannotRun", "FailoverNotArmed"];
const keptIds: Ids = ["LostWritesKept", "VolumeDataKept"];
/** An earlier one stands for a later one. */
const volumeIds: Ids = [...lostIds, ...standbyIds, "VolumeFrozen", ...keptIds];
const serviceIds: Ids = ["AppDown", "AppDegraded", "AppUnreachable", "RequestsFail"];

type State = Pick<StorageState, "nodes" | "pods" | "claims">;

/**
 * Returns the findings in their order. One of those that have the same cause then names the app, and keeps its ID and
 * `about`. The others get `isCovered`.
 */
export function markCovered<T extends Finding>(findings: readonly T[], state: State): T[] {
  const owned = findings.flatMap((finding) => {
    if (finding.isCovered) return [];
    const app = appOf(finding, state);
    return app === undefined ? [] : { finding, app };
  });
  const changed = new Map<Finding, Partial<Finding>>();
  for (const [title, own] of Map.groupBy(owned, ({ app }) => appTitle(app))) {
    const has = (ids: Ids) => own.some(({ finding }) => ids.includes(finding.id));
    const hasLostService = own.some(({ app }) => hasPodOnLostNode(app, state));
    const causeOf = ({ id, about }: Finding) => {
      if (keptIds.includes(id)) return "kept";
      if (has(lostIds)) return "volumes";
      if (serviceIds.includes(id)) return hasLostService ? "services" : `${id} ${about}`;
      return standbyIds.includes(id) && has(["AppUnprotected"]) ? "standby" : id;
    };
    const all = own
      .map(({ finding }) => finding)
      .filter(({ id }) => id !== "VolumeDataKept" || has(["LostWritesKept"]));
    for (const group of Map.groupBy(all, causeOf).values()) {
      const [lead, ...others] = group.toSorted((a, b) => rankOf(a) - rankOf(b));
      if (lead !== undefined) changed.set(lead, { ...merged(title, lead, others), app: title });
      for (const other of others) changed.set(other, { isCovered: true, app: title });
    }
  }
  return findings.map((finding) => ({ ...finding, ...changed.get(finding) }));
}

export const onceForEachApp = <T extends Finding>(findings: readonly T[], state: State): T[] =>
  markCovered(findings, state).filter(({ isCovered }) => !isCovered);

const rankOf = ({ id, severity }: Finding) =>
  volumeIds.includes(id) ? volumeIds.indexOf(id) : volumeIds.length + severities.indexOf(severity);

const nameOf = ({ about = "" }: Finding) => about.replace(/^.*\//, "");

function merged(title: string, lead: Finding, others: readonly Finding[]): Partial<Finding> {
  const severity = severities.find((one) => [lead, ...others].some((each) => each.severity === one)) ?? lead.severity;
  // A failover ends the outage within a minute, and then has an alert of its own.
  const isOutage = others.some((one) => one.isOutage) && !lead.endsByItself;
  const common = { severity, ...(isOutage && { isOutage }) };
  if (serviceIds.includes(lead.id)) {
    const also = [...new Set(others.map(nameOf))].filter((name) => name !== nameOf(lead));
    return also.length === 0 ? common : { ...common, finding: `${lead.finding}. Also failing: ${also.join(", ")}` };
  }
  const claims = [lead, ...others].filter(({ id }) => id === lead.id).map(nameOf);
  const { data, users } = lead.subjects ?? {};
  return {
    ...common,
    ...(data && { finding: lead.finding.replace(data, `the data of ${title} (${shortList(claims.toSorted())})`) }),
    risk: users === undefined ? lead.risk : lead.risk.replace(users, title),
  };
}

function appOf(finding: Finding, state: State): AppRef | undefined {
  const [namespace = "", name = ""] = finding.about?.split(/[/ ]/) ?? [];
  if (volumeIds.includes(finding.id)) return appOfClaim(state, { namespace, name });
  if (!serviceIds.includes(finding.id)) return undefined;
  const isOfService = ({ metadata }: Observed<Pod>) =>
    metadata.namespace === namespace &&
    metadata.ownerReferences?.some((owner) => owner.name === `${name}-${metadata.labels?.["pod-template-hash"]}`);
  const project = state.pods.find(isOfService)?.metadata.labels?.[composeProjectLabel];
  return project === undefined ? undefined : { namespace, name: project };
}

const hasPodOnLostNode = ({ namespace, name }: AppRef, { pods, nodes }: State) =>
  pods.some(
    ({ metadata, spec }) =>
      metadata.namespace === namespace &&
      metadata.labels?.[composeProjectLabel] === name &&
      nodes.some((node) => node.metadata.name === spec.nodeName && isUnreachable(node)),
  );
