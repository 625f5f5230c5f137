/** Finds what an app would give away to visitors: its debugging, its secret files, and what a dropped rule denied. */

import { composePortsOf, composeText } from "../../../wherry_api/deploy/compose_ports.ts";
import { either, worded } from "../../../wherry_api/deploy/wording.ts";
import { accessRestrictionTypes } from "../../../wherry_api/networking/access_restrictions.ts";
import { debuggingVariables } from "../../compose/source_code/exposures.ts";
import { domainsOf, isClosedByLabels } from "../../model/objects/exposure.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { backendNames, dependenciesOf, selects } from "../../model/objects/usage.ts";
import { containersOf, isKind, isTopLevelWorkload, projectOf, targetKey } from "../../model/objects/workloads.ts";
import {
  causeOf,
  type DebugRules,
  debugRulesFor,
  servedSecretsFor,
  upstreamsFor,
} from "../../model/record/debug_rules.ts";
import { variablesOf } from "../../model/record/variables.ts";
import { type Comparison, hazard, type ServiceChange } from "../facts/comparison.ts";
import { finalObjectsOf } from "../facts/final_objects.ts";

/** The ways in which anyone can reach a service. */
interface Access {
  /** Those without a password or an allow-list. */
  readonly domains: readonly string[];
  /** The published ports that are open to other hosts. */
  readonly ports: readonly string[];
}

const noAccess: Access = { domains: [], ports: [] };
const isReachable = ({ domains, ports }: Access) => domains.length > 0 || ports.length > 0;

interface Exposure {
  readonly change: ServiceChange;
  readonly type: "debug" | "secrets" | "rules";
  /** A variable, a place in the project, or a path in the container. */
  readonly cause: string;
  readonly remedy: string;
  readonly access: Access;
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
  const { domains, ports } = first.access;
  const places = [...domains, ...ports.map((port) => `port ${port}`)].join(", ");
  const protectionsWith = (settings: string) =>
    [
      ...(domains.length > 0 ? [`protect the domain with ${settings}`] : []),
      ...ports.map((port) => `publish port ${port} only at 127.0.0.1`),
    ].join(" and ");
  const protections = either(
    protectionsWith("--password or --allow-from"),
    protectionsWith("a password or a list of addresses"),
  );
  if (first.type === "secrets") {
    const message = `${name} serves a mounted directory, so anyone at ${places} could download ${causes}`;
    const remedy = worded`To prevent that, ${first.remedy}. Or ${protections}`;
    return [hazard("restriction", ["secrets", name], message, remedy)];
  }
  const message = `${name} would run with debugging on, because of ${causes}, so anyone at ${places} could see its code and settings`;
  const remedy = worded`To turn it off, ${remedies}. To keep it, ${protections}`;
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
    const ofRules = debugRulesFor(rules, next.name).flatMap((rule) => {
      const cause = causeOf(rule, variables);
      return cause === undefined ? [] : { cause, remedy: rule.remedy };
    });
    return [...new Map([...ofVariables, ...ofRules].map((one) => [one.cause, one])).values()];
  };
  const nextRules = bundle.debugRules ?? observed.record?.debugRules;
  const liveRules = observed.record?.debugRules ?? bundle.debugRules;
  const nextObjects = finalObjectsOf(comparison);
  // A database often shares the app's env file, but does not read its variables.
  const servesNoPages = next.description.isOneShot || next.description.engine;
  const access = servesNoPages ? noAccess : accessTo(manifest, nextObjects, nextRules);
  const liveObjects = observed.objects.filter((one) => projectOf(one) === bundle.project);
  const liveAccess = accessTo(manifest, liveObjects, liveRules);
  // A first domain brings new visitors, even if a port was open before.
  const wasOpen = access.domains.length > 0 ? liveAccess.domains.length > 0 : isReachable(liveAccess);
  const liveVariables = wasOpen ? variablesIn(liveOf(manifest), observed.objects) : undefined;
  const liveCauses = causesIn(liveVariables, liveRules);

  const variables = variablesIn(manifest, [...bundle.manifests, ...observed.objects]);
  const ofProject = causesIn(variables, nextRules).map((one) => ({
    ...one,
    isLive: liveCauses.some(({ cause }) => cause === one.cause),
  }));
  const ofCode = (image?.debugSources ?? []).map((cause) => ({ cause, remedy: `remove ${cause}`, isLive: false }));
  const debugging = [...ofProject, ...ofCode].map((one): Exposure => ({ ...one, change, type: "debug", access }));
  const secrets = servedSecretsFor(nextRules, next.name).map(
    (cause): Exposure => ({
      change,
      type: "secrets",
      cause,
      remedy: "move the site's files into a directory of their own, such as ./public, and mount only that",
      access,
      isLive: wasOpen && servedSecretsFor(liveRules, next.name).includes(cause),
    }),
  );
  const exposures = isReachable(access) ? [...debugging, ...secrets] : [];
  if (image?.droppedRules === undefined) return exposures;
  const remedy = `Put those rules in .htaccess, and remove ${image.droppedRules} from the start command`;
  return [...exposures, { change, type: "rules", cause: image.droppedRules, remedy, access, isLive: false }];
}

/**
 * Includes the domains and ports of a web server whose configuration names the workload. If the workload has no domain
 * of its own, those of a workload that depends on it count too, as with nginx in front of PHP-FPM.
 */
function accessTo(workload: LiveObject, objects: readonly LiveObject[], rules: DebugRules | undefined): Access {
  const servicesOf = ({ object }: LiveObject) =>
    objects.filter((one) => isKind(one, "Service") && selects(one.object, object));
  const ingressesOf = (target: LiveObject) => {
    const names = servicesOf(target).map(({ name }) => name);
    return objects.filter(
      (one) => isKind(one, "Ingress") && backendNames(one.object).some((name) => names.includes(name)),
    );
  };
  const portsOf = (target: LiveObject) =>
    composePortsOf(target.kind.kind, target.object, {
      services: servicesOf(target).map(({ object }) => object),
      ingresses: [],
    });
  const own = objects.filter((one) => targetKey(one) === targetKey(workload));
  const hostNames = own.flatMap(servicesOf).map(({ name }) => name);
  const hasOwnDomain = own.flatMap(ingressesOf).length > 0;
  const isInFront = ({ name, object }: LiveObject) =>
    upstreamsFor(rules, name).some(({ host }) => hostNames.includes(host)) ||
    (!hasOwnDomain && Object.hasOwn(dependenciesOf(object), workload.name));
  const entrances = [...own, ...objects.filter((one) => isTopLevelWorkload(one) && isInFront(one))];
  const isOpen = ({ object }: LiveObject) =>
    !isClosedByLabels(object) &&
    object.metadata?.annotations?.["nginx.ingress.kubernetes.io/permanent-redirect"] === undefined &&
    accessRestrictionTypes(object.metadata?.annotations).every((type) => type === "deny-list");
  const ingresses = entrances.flatMap(ingressesOf).filter(isOpen);
  const ports = entrances
    .flatMap(portsOf)
    .filter(({ port, isLocal, address }) => port.endsWith("/TCP") && !isLocal && address !== "::1");
  return {
    domains: [...new Set(ingresses.flatMap(({ object }) => domainsOf(object)))],
    ports: [...new Set(ports.map(({ port }) => composeText(port)))],
  };
}
