/** Decides which published ports of a project are served only at 127.0.0.1. See "Local ports" in ../DESIGN.md. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import {
  bypassEntriesOf,
  type ComposePort,
  composePortsOf,
  composeText,
  isExposed,
  publicEntryOf,
  reasonText,
  withLoopbackHostPorts,
} from "../../../wherry_api/deploy/compose_ports.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import {
  bypassedProtectionsAnnotation,
  formatEntries,
  localPortsAnnotation,
  localPortsOf,
  publicPortsAnnotation,
  publicPortsOf,
  withoutPublicTargets,
} from "../../../wherry_api/networking/local_ports.ts";
import type { Bundle } from "../../model/bundle.ts";
import { closingHazardId, type Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { selects } from "../../model/objects/usage.ts";
import { findByKindAndName, isKind, isServiceOf, projectOf } from "../../model/objects/workloads.ts";
import { upstreamsFor } from "../../model/record/debug_rules.ts";
import type { DeploymentRecord } from "../../model/record/record.ts";
import { isSet } from "../../model/settings/schema.ts";
import { hazard, serviceChanges } from "../facts/comparison.ts";
import { closesPortOrRoute, opensPortOrRoute } from "../facts/external_exposure.ts";
import type { ClusterSnapshot, PlanOptions } from "../facts/plan.ts";
import { manualAnnotationsOf } from "../facts/restricted_routes.ts";

/**
 * - "inherited": it should be private, but is open already, and stays so until the owner decides.
 * - "closing": the same in the owner's deploy of the files, which closes it if the owner confirms that.
 */
type Outcome = "open" | "local" | "inherited" | "closing";
interface DecidedPort extends ComposePort {
  readonly outcome: Outcome;
  /** True if only the annotation that the owner has added keeps it open. */
  readonly isMarkedByHand: boolean;
  /** True if a version before 0.7.0 opened it, and it has been open since. */
  readonly wasInherited: boolean;
  /** The Ingresses whose new, protected routes are the only reason to close it. It is open until one is served. */
  readonly closedBy: readonly Manifest[];
}

export interface LocalPortsPlan {
  readonly bundle: Bundle;
  readonly hazards: readonly Hazard[];
  /** They describe a state, so each is shown once. */
  readonly lastingNotes: readonly Note[];
  /** Those of `lastingNotes` to show even if an earlier deploy has shown them. */
  readonly repeatedNotes: readonly Note[];
  /** For the next record. */
  readonly localPorts: string[];
  readonly inheritedPorts: string[];
}

export function planLocalPorts(
  observed: ClusterSnapshot,
  bundle: Bundle,
  options: PlanOptions,
  isApplied: (manifest: Manifest) => boolean,
): LocalPortsPlan {
  const { localPorts: recorded = [], inheritedPorts = [] } = observed.record ?? {};
  const ports = bundle.project === undefined ? [] : decidePorts(observed, bundle, options, isApplied);
  if (ports.length === 0)
    return { bundle, hazards: [], lastingNotes: [], repeatedNotes: [], localPorts: recorded, inheritedPorts: [] };
  const applied = ports.filter((port) => isPortApplied(bundle, port, isApplied));
  const closing = applied.filter(({ outcome }) => outcome === "closing");
  const localPorts = [
    ...recorded.filter((port) => !applied.some((one) => one.port === port)),
    ...applied.filter(isClosed).map(({ port }) => port),
  ];
  // A failed deploy may have announced a closing that never came, and a rollback must say what it has not restored.
  const isRepeated = (port: DecidedPort) =>
    port.closedBy.length > 0 ||
    (bundle.copyOf === "release" && isClosed(port) && (port.isChosen || port.reasons.length === 0));
  const staysInherited = (one: DecidedPort) =>
    applied.includes(one)
      ? one.wasInherited && one.isChosen && !one.isLocal && !isClosed(one)
      : inheritedPorts.includes(one.port);
  const repeatedNotes = applied.filter(isRepeated).flatMap(notesOf);
  const otherNotes = applied.filter((port) => !isRepeated(port)).flatMap(notesOf);
  return {
    bundle: { ...bundle, manifests: manifestsWith(ports, observed, bundle) },
    hazards: closing.length === 0 ? [] : [closingHazard(closing, observed, bundle)],
    lastingNotes: [...repeatedNotes, ...otherNotes, ...unprotectedPortNotes(ports, bundle)],
    repeatedNotes,
    localPorts: [...new Set(localPorts)].sort(),
    inheritedPorts: [...new Set(ports.filter(staysInherited).map(({ port }) => port))].sort(),
  };
}

/**
 * Returns the ports that a version before 0.7.0 has opened and whose service is gone, so that the next deploy can ask.
 */
export function inheritedPortsAfterRemoval(
  { id, inheritedPorts = [] }: DeploymentRecord,
  objects: readonly LiveObject[],
  deleted: readonly LiveObject[],
): string[] {
  const live = objects.filter(({ namespace }) => namespace === id.namespace);
  const removed = portsOf({ project: id.name }, deleted, live, []).filter(isExposed);
  return [...new Set([...inheritedPorts, ...removed.map(({ port }) => port)])].sort();
}

function manifestsWith(ports: readonly DecidedPort[], { objects }: ClusterSnapshot, { manifests }: Bundle): Manifest[] {
  const withPorts = (manifest: Manifest, decided: readonly DecidedPort[]): Manifest => {
    const { kind, namespace, name, object } = manifest;
    if (isKind(manifest, "NetworkPolicy")) return withClosedTargets(manifest, decided);
    const own = decided.filter(({ publisher }) => publisher.kind === kind.kind && publisher.name === name);
    if (own.length === 0) return manifest;
    const live = findByKindAndName(objects, kind.kind, namespace, name)?.object;
    if (isKind(manifest, "Service")) return withMarks(manifest, own, live);
    // A port with `mode: host` has no Service, so it gets the address in its container.
    const bound = { ...manifest, object: withLoopbackHostPorts(object, own.filter(isClosed)) };
    if (live !== undefined || own.every(({ isChosen }) => isChosen)) return bound;
    return { ...bound, addedAnnotations: { ...bound.addedAnnotations, [bypassedProtectionsAnnotation]: "" } };
  };
  const beforeRoutes = ports.map(
    (port): DecidedPort => (port.closedBy.length > 0 ? { ...port, outcome: "open" } : port),
  );
  return manifests.map((manifest) => {
    const closed = ports.filter(({ closedBy }) => closedBy.includes(manifest));
    if (closed.length === 0) return withPorts(manifest, beforeRoutes);
    const closers = manifests.filter((one) => closed.some((port) => isPublisherOf(port, one) || isPolicyOf(port, one)));
    return { ...manifest, portClosers: closers.map((one) => withPorts(one, ports)) };
  });
}

const isPublisherOf = ({ publisher }: ComposePort, one: LiveObject) =>
  isKind(one, publisher.kind) && one.name === publisher.name;

const isPolicyOf = ({ service }: ComposePort, one: LiveObject) =>
  isKind(one, "NetworkPolicy") && one.name === `${service}-networks`;

const isClosed = ({ outcome }: DecidedPort) => outcome === "local" || outcome === "closing";

const isPortApplied = ({ manifests }: Bundle, port: ComposePort, isApplied: (one: Manifest) => boolean) =>
  manifests.some((one) => isPublisherOf(port, one) && isApplied(one));

function decidePorts(
  observed: ClusterSnapshot,
  bundle: Bundle,
  options: PlanOptions,
  isApplied: (manifest: Manifest) => boolean,
): DecidedPort[] {
  const live = observed.objects.filter(({ namespace }) => namespace === bundle.namespace);
  const nextObjects = objectsAfter(live, bundle);
  if (portsOf(bundle, bundle.manifests, nextObjects, []).length === 0) return [];
  const changes = serviceChanges(observed, bundle);
  const nextEngines = changes.flatMap(({ next }) => (next.description.engine ? next.name : []));
  // What this deploy learns about an unchanged image was true before it too.
  const liveEngines = changes.flatMap(({ before, next }) =>
    before?.description.engine || (before?.image === next.image && next.description.engine) ? before.name : [],
  );
  const nextApp = { project: bundle.project, debugRules: bundle.debugRules ?? observed.record?.debugRules };
  const liveApp = { project: bundle.project, debugRules: observed.record?.debugRules ?? bundle.debugRules };
  const livePorts = portsOf(liveApp, live, live, liveEngines);
  const isRollback = bundle.copyOf === "release";
  const isOwnersDeploy =
    options.refreshesServices === true &&
    options.isInvited !== true &&
    bundle.copyOf === undefined &&
    bundle.isSaved !== true &&
    bundle.owner?.type !== "source";

  // A port is known by its number, so it keeps its state if its service is renamed.
  const beforeOf = (next: ComposePort) =>
    livePorts.find(({ port, isLocal, isChosen }) => port === next.port && !(isLocal && isChosen));
  const liveServiceOf = (next: ComposePort) =>
    livePorts.find(({ port, publisher }) => port === next.port && publisher.kind === "Service");
  const isRecordedAsLocal = (next: ComposePort) => observed.record?.localPorts?.includes(next.port) === true;
  // The owner's own 127.0.0.1 gives way to their next files, but not to a rollback.
  const keepsLoopback = (next: ComposePort) => isRollback && livePorts.some(({ port }) => port === next.port);
  const wasClosed = (next: ComposePort) =>
    liveServiceOf(next)?.isLocal ?? (!beforeOf(next) && (isRecordedAsLocal(next) || keepsLoopback(next)));
  const wasInherited = (next: ComposePort) => {
    const before = beforeOf(next);
    return (before !== undefined && isExposed(before)) || observed.record?.inheritedPorts?.includes(next.port) === true;
  };
  // The owner has not closed a port by giving it another public number.
  const isOpenNow = (next: ComposePort) =>
    livePorts
      .filter(({ isLocal, address }) => !isLocal && (address === undefined || address === next.address))
      .some(
        (one) => one.port === next.port || (one.isChosen && one.service === next.service && one.target === next.target),
      );

  const outcomeOf = (next: ComposePort): Outcome => {
    if (next.isChosen) {
      if (next.isLocal) return "open";
      if (isRollback) return wasClosed(next) || (next.reasons.length > 0 && !isOpenNow(next)) ? "local" : "open";
      // After a rollback, the saved files may still have the address that the owner has since removed.
      return wasClosed(next) && bundle.isSaved && liveServiceOf(next)?.isChosen !== false ? "local" : "open";
    }
    if (wasClosed(next)) return "local";
    if (next.reasons.length === 0) return "open";
    const before = beforeOf(next);
    const asks = isOwnersDeploy && isPortApplied(bundle, next, isApplied);
    if (before === undefined) return asks && observed.record?.inheritedPorts?.includes(next.port) ? "closing" : "local";
    // A rollback to a release from before the owner wrote 0.0.0.0 keeps what both releases had open.
    const isOpenByInheritance = isExposed(before) || (isRollback && wasInherited(next) && isOpenNow(next));
    if (!isOpenByInheritance || !next.reasons.every((one) => before.reasons.includes(one))) return "local";
    return asks ? "closing" : "inherited";
  };

  const closedByOf = (next: ComposePort): Manifest[] => {
    const before = liveServiceOf(next);
    const isPlainlyOpen = before?.publisher.name === next.publisher.name && !before.isLocal && !before.isChosen;
    if (!isPlainlyOpen || before.reasons.length > 0 || next.isChosen) return [];
    const hasReasonWith = (ingress: LiveObject | undefined) => {
      const objects = nextObjects.filter((one) => !isKind(one, "Ingress") || one.name === ingress?.name);
      const ports = portsOf(nextApp, bundle.manifests, objects, nextEngines);
      return ports.some(({ port, reasons }) => port === next.port && reasons.length > 0);
    };
    if (hasReasonWith(undefined)) return [];
    const protecting = nextObjects.filter((one) => isKind(one, "Ingress") && hasReasonWith(one));
    const withNewRoutes = bundle.manifests.filter(
      (one) =>
        isKind(one, "Ingress") &&
        isApplied(one) &&
        protecting.some(({ name }) => name === one.name) &&
        onlyAddsRoutes(one, live),
    );
    return withNewRoutes.length === protecting.length && isPortApplied(bundle, next, isApplied) ? withNewRoutes : [];
  };

  return portsOf(nextApp, bundle.manifests, nextObjects, nextEngines).map((declared) => {
    // The mark keeps a port open, but opens no closed one.
    const isMarkedByHand = !declared.isChosen && !wasClosed(declared) && hasPublicMark(declared, live);
    const port = { ...declared, isChosen: declared.isChosen || isMarkedByHand };
    const outcome = outcomeOf(port);
    const closedBy = outcome === "local" ? closedByOf(port) : [];
    return { ...port, outcome, isMarkedByHand, wasInherited: wasInherited(port), closedBy };
  });
}

/** An Ingress that also loses a route is written at the start of the deploy, with its protection. */
function onlyAddsRoutes({ object, namespace, name }: Manifest, live: readonly LiveObject[]): boolean {
  const current = findByKindAndName(live, "Ingress", namespace, name)?.object;
  return opensPortOrRoute(object, current) && !(current && closesPortOrRoute(object, current));
}

/** The mark outlives applies, because it is not in the last applied configuration. */
function hasPublicMark(port: ComposePort, live: readonly LiveObject[]): boolean {
  const object = live.find((one) => isPublisherOf(port, one))?.object;
  return publicPortsOf({ metadata: { annotations: manualAnnotationsOf(object) } }).includes(port.port);
}

function portsOf(
  { project, debugRules }: Pick<Bundle, "project" | "debugRules">,
  workloads: readonly LiveObject[],
  objects: readonly LiveObject[],
  withEngine: readonly string[],
): ComposePort[] {
  const ofKind = (kind: string) => objects.filter((one) => isKind(one, kind)).map(({ object }) => object);
  const upstreamsOf = (service: string) => {
    const selector = ofKind("Service").find(({ metadata }) => metadata?.name === service);
    const proxies = workloads.filter((one) => selector && isServiceOf(project, one) && selects(selector, one.object));
    return proxies.flatMap(({ name }) => upstreamsFor(debugRules, name));
  };
  const around = {
    services: ofKind("Service"),
    ingresses: ofKind("Ingress"),
    pods: ofKind("Pod"),
    withEngine,
    upstreamsOf,
  };
  return workloads
    .filter((one) => isServiceOf(project, one))
    .flatMap(({ kind, object }) => composePortsOf(kind.kind, object, around));
}

/** The bundle's objects, and the routes and protections that were added by hand, which the deploy leaves alone. */
function objectsAfter(live: readonly LiveObject[], { manifests, project }: Bundle): LiveObject[] {
  const applied = manifests.map((manifest): LiveObject => {
    if (!isKind(manifest, "Ingress")) return manifest;
    const { object, namespace, name, addedAnnotations } = manifest;
    const manual = manualAnnotationsOf(findByKindAndName(live, "Ingress", namespace, name)?.object);
    const annotations = { ...manual, ...addedAnnotations, ...object.metadata?.annotations };
    return { ...manifest, object: { ...object, metadata: { ...object.metadata, annotations } } };
  });
  return [...applied, ...live.filter((one) => isKind(one, "Service", "Ingress") && projectOf(one) !== project)];
}

/** The marks stay out of the last applied configuration, so that a deploy by 0.6.0 does not remove them. */
function withMarks(manifest: Manifest, ports: readonly DecidedPort[], live: AnyObject | undefined): Manifest {
  const local = formatEntries(ports.filter(isClosed).map(({ port }) => port));
  const bypassed = ports.filter(({ outcome }) => outcome === "inherited").flatMap(bypassEntriesOf);
  const marks = {
    ...(local !== formatEntries(localPortsOf(live)) && { [localPortsAnnotation]: local }),
    ...(live === undefined && { [bypassedProtectionsAnnotation]: formatEntries(bypassed) }),
  };
  if (Object.keys(marks).length === 0) return manifest;
  return { ...manifest, addedAnnotations: { ...manifest.addedAnnotations, ...marks } };
}

/** Closes the ports to other apps. That also keeps other hosts out at a node of 0.6.0. */
function withClosedTargets(policy: Manifest, ports: readonly DecidedPort[]): Manifest {
  const own = ports.filter((port) => isPolicyOf(port, policy));
  const open = own.filter((port) => !isClosed(port) && !port.isLocal).map(({ target }) => target);
  const closed = own.filter((port) => isClosed(port) && !open.includes(port.target)).map(({ target }) => target);
  const spec = fieldOf(policy.object, "spec");
  if (closed.length === 0 || !isRecord(spec)) return policy;
  const ingress = withoutPublicTargets(listAt(spec, "ingress"), closed);
  return { ...policy, object: { ...policy.object, spec: { ...spec, ingress } } };
}

function notesOf(one: DecidedPort): Note[] {
  const { service, reasons, outcome, isChosen, isLocal } = one;
  const port = composeText(one.port);
  const entry = publicEntryOf(one);
  if (isLocal || outcome === "inherited") return [];
  if (outcome === "open" && one.isMarkedByHand && reasons.length > 0)
    return [
      noteOf`PublicPort: port ${port} of ${service} is open to other hosts and apps, although it ${reasonText(one)}, because the annotation ${publicPortsAnnotation} of ${one.publisher.name} lists it`,
    ];
  if (outcome === "open")
    return reasons.length === 0
      ? []
      : [
          noteOf`PublicPort: port ${port} of ${service} is open to other hosts and apps, as you have chosen, although it ${reasonText(one)}`,
        ];
  if (isChosen)
    return [
      noteOf`PortStaysLocal: port ${port} of ${service} stays closed to other hosts, although the earlier release had it open. To open it, deploy files that have "${entry}" in ports`,
    ];
  const cause = reasons.length === 0 ? "was closed before" : reasonText(one);
  const verb = one.closedBy.length > 0 ? "will, together with its new domain, be" : "is";
  return [
    noteOf`LocalPort: port ${port} of ${service} ${verb} served only at the server's 127.0.0.1, as for an SSH tunnel, because it ${cause}. To open it to other hosts and apps, write "${entry}" in ports`,
  ];
}

/** Names the other ports of an app with a password or an allow-list, such as Gitea's SSH. */
function unprotectedPortNotes(ports: readonly DecidedPort[], { definition, manifests }: Bundle): Note[] {
  const isProtected = isSet(definition?.settings.passwords) || isSet(definition?.settings.allowFrom);
  const open = ports
    .filter(({ outcome, isLocal, reasons }) => outcome === "open" && !isLocal && reasons.length === 0)
    .map(({ port }) => composeText(port));
  if (!isProtected || open.length === 0 || !manifests.some((one) => isKind(one, "Ingress"))) return [];
  return [
    noteOf`UnprotectedPorts: a password or an allow-list protects only domains, not the published ports ${open.join(", ")}`,
  ];
}

function closingHazard(ports: readonly DecidedPort[], { objects }: ClusterSnapshot, { namespace }: Bundle): Hazard {
  const descriptions = ports.map((one) => `port ${composeText(one.port)} of ${one.service} ${reasonText(one)}`);
  const byPublisher = Map.groupBy(ports, ({ publisher }) => `${publisher.kind.toLowerCase()}/${publisher.name}`);
  const commands = [...byPublisher].map(([resource, own]) => {
    const live = objects.find((one) => `${one.kind.kind.toLowerCase()}/${one.name}` === resource)?.object;
    const marked = publicPortsOf({ metadata: { annotations: manualAnnotationsOf(live) } });
    const value = formatEntries([...marked, ...own.map(({ port }) => port)]);
    return wherryCommand(["annotate", resource, `${publicPortsAnnotation}=${value}`, "--overwrite"], namespace);
  });
  const them = ports.length === 1 ? "it" : "them";
  const entries = ports.map((port) => `"${publicEntryOf(port)}"`).join(", ");
  const message = `${descriptions.join(", and ")}. An earlier version of Wherry opened ${them} to every host. Choose whether to close ${them}: a closed port is served only at the server's 127.0.0.1, so clients on other hosts and in other apps cannot connect`;
  const canBeMarked = ports.every((port) => objects.some((one) => isPublisherOf(port, one)));
  const alternative = canBeMarked ? `, or run "${commands.join(" && ")}"` : "";
  const remedy = `To keep ${them} open, write ${entries} in ports${alternative}`;
  return { ...hazard("in-use", [], message, remedy), id: closingHazardId };
}
