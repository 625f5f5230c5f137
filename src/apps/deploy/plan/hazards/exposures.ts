/** Finds what an app would give away to visitors: its debugging, and what a dropped rule of its server has denied. */

import { accessRestrictionTypes } from "../../../../wherry_api/networking/access_restrictions.ts";
import { debuggingVariables } from "../../../compose/source_code/exposures.ts";
import { causeOf, type DebugRules } from "../../debugging/rule.ts";
import { domainsOf, isClosedByLabels } from "../../record/exposure.ts";
import { variablesOf } from "../../record/variables.ts";
import { containersOf, isKind, isTopLevelWorkload, projectOf, targetKey } from "../../record/workloads.ts";
import { type Comparison, hazard, type ServiceChange } from "../comparison.ts";
import type { Hazard } from "../hazard.ts";
import type { LiveObject } from "../plan.ts";
import { manualAnnotationsOf } from "../restricted_routes.ts";
import { backendNames, dependenciesOf, selects } from "../usage.ts";

interface Exposure {
  readonly change: ServiceChange;
  readonly type: "debug" | "rules";
  /** A variable, or a place in the project. */
  readonly cause: string;
  readonly remedy: string;
  readonly domains: readonly string[];
  /** True if visitors get it from the running version too. */
  readonly isLive: boolean;
}

export interface ExposurePlan {
  readonly hazards: readonly Hazard[];
  /** What the record keeps, so that the owner is asked once. A cause that has gone is forgotten. */
  readonly confirmed: string[] | undefined;
  /** What the record keeps for deploys that do not have the project's code. */
  readonly debugRules: DebugRules | undefined;
}

const keyOf = ({ change, cause }: Exposure) => `${change.next.name}:${cause}`;

export function planExposures(comparison: Comparison): ExposurePlan {
  const { bundle, observed, changes, allChanges } = comparison;
  const earlier = observed.record?.confirmedExposures;
  const debugRules = bundle.debugRules ?? observed.record?.debugRules;
  // A rollback is a repair, and a rehearsal's copy has no visitors.
  if (bundle.project === undefined || bundle.copyOf !== undefined)
    return { hazards: [], confirmed: earlier, debugRules };
  const all = allChanges.flatMap((change) => exposuresOf(comparison, change));
  // A push, an update or a new variable does not wait for an answer about what it leaves as it is.
  const isOwnersDeploy = bundle.owner?.type !== "source" && !bundle.isSaved;
  const asked = all.filter(
    (one) => changes.includes(one.change) && !earlier?.includes(keyOf(one)) && (isOwnersDeploy || !one.isLive),
  );
  const confirmed = all.filter((one) => asked.includes(one) || earlier?.includes(keyOf(one))).map(keyOf);
  const groups = Map.groupBy(asked, ({ type, change }) => `${type}:${change.next.name}`);
  return {
    hazards: [...groups.values()].flatMap(hazardOf),
    confirmed: confirmed.length > 0 ? confirmed.sort() : undefined,
    debugRules,
  };
}

function hazardOf(group: readonly Exposure[]): Hazard[] {
  const [first] = group;
  if (first === undefined) return [];
  const { name } = first.change.next;
  const causes = group.map(({ cause }) => cause).join(" and ");
  const remedies = group.map(({ remedy }) => remedy).join(" and ");
  if (first.type === "rules") {
    const message = `Apache serves ${name} without the rules in ${causes}, so visitors would get what that file denies`;
    return [hazard("restriction", ["rules", name], message, remedies)];
  }
  const message = `${name} would run with debugging on, because of ${causes}, so anyone at ${first.domains.join(", ")} could see its code and settings`;
  const remedy = `To turn it off, ${remedies}. To keep it, protect the domain with --password or --allow-from`;
  return [hazard("restriction", ["debug", name], message, remedy)];
}

function exposuresOf(comparison: Comparison, change: ServiceChange): Exposure[] {
  const { bundle, observed, liveOf } = comparison;
  const { manifest, next } = change;
  const image = bundle.services.find(({ name }) => name === next.name)?.exposures;
  const variablesIn = (workload: LiveObject | undefined, objects: readonly LiveObject[]) => {
    const container = containersOf(workload?.object ?? {}).find(({ name }) => name === next.name);
    return container && variablesOf(container, next.namespace, objects);
  };
  const causesIn = (variables: ReturnType<typeof variablesIn>, rules: DebugRules | undefined) => {
    if (variables === undefined) return [];
    const ofVariables = debuggingVariables(image, variables).map(({ name, offValue }) => ({
      cause: name,
      remedy: `set ${name}=${offValue}`,
    }));
    const ofRules = (rules && Object.hasOwn(rules, next.name) ? (rules[next.name] ?? []) : []).flatMap((rule) => {
      const cause = causeOf(rule, variables);
      return cause === undefined ? [] : { cause, remedy: rule.remedy };
    });
    return [...new Map([...ofVariables, ...ofRules].map((one) => [one.cause, one])).values()];
  };
  const withManualAnnotations = (one: (typeof bundle.manifests)[number]): LiveObject => {
    const annotations = { ...manualAnnotationsOf(liveOf(one)?.object), ...one.object.metadata?.annotations };
    return { ...one, object: { ...one.object, metadata: { ...one.object.metadata, annotations } } };
  };
  const domains = next.description?.isOneShot
    ? []
    : openDomainsOf(manifest, bundle.manifests.map(withManualAnnotations));
  const liveObjects = observed.objects.filter((one) => projectOf(one) === bundle.project);
  const wasOpen = openDomainsOf(manifest, liveObjects).length > 0;
  const liveVariables = wasOpen ? variablesIn(liveOf(manifest), observed.objects) : undefined;
  const liveCauses = causesIn(liveVariables, observed.record?.debugRules ?? bundle.debugRules);

  const variables = variablesIn(manifest, [...bundle.manifests, ...observed.objects]);
  const ofProject = causesIn(variables, bundle.debugRules ?? observed.record?.debugRules).map((one) => ({
    ...one,
    isLive: liveCauses.some(({ cause }) => cause === one.cause),
  }));
  const ofCode = (image?.debugSources ?? []).map((cause) => ({ cause, remedy: `remove ${cause}`, isLive: false }));
  const debugging = domains.length === 0 ? [] : [...ofProject, ...ofCode];
  const exposures = debugging.map((one): Exposure => ({ ...one, change, type: "debug", domains }));
  if (image?.droppedRules === undefined) return exposures;
  const remedy = `Put those rules in .htaccess, and remove ${image.droppedRules} from the start command`;
  return [...exposures, { change, type: "rules", cause: image.droppedRules, remedy, domains, isLive: false }];
}

/**
 * Returns the domains without a password or an allow-list that reach the workload. If it has no domain of its own,
 * those of a workload that depends on it count, as with nginx in front of PHP-FPM.
 */
function openDomainsOf(workload: LiveObject, objects: readonly LiveObject[]): string[] {
  const ingressesOf = ({ object }: LiveObject) => {
    const services = objects.filter((one) => isKind(one, "Service") && selects(one.object, object));
    return objects.filter(
      (one) => isKind(one, "Ingress") && services.some(({ name }) => backendNames(one.object).includes(name)),
    );
  };
  const own = objects.filter((one) => targetKey(one) === targetKey(workload)).flatMap(ingressesOf);
  const dependents = objects.filter(
    (one) => isTopLevelWorkload(one) && Object.hasOwn(dependenciesOf(one.object), workload.name),
  );
  const isOpen = ({ object }: LiveObject) =>
    !isClosedByLabels(object) &&
    object.metadata?.annotations?.["nginx.ingress.kubernetes.io/permanent-redirect"] === undefined &&
    accessRestrictionTypes(object.metadata?.annotations).every((type) => type === "deny-list");
  const ingresses = own.length > 0 ? own : dependents.flatMap(ingressesOf);
  return [...new Set(ingresses.filter(isOpen).flatMap(({ object }) => domainsOf(object)))];
}
