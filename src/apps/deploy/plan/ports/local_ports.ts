/** Decides which published ports of a project are served only at 127.0.0.1. See "Local ports" in ../DESIGN.md. */
import type { AnyObject } from "../../../../client/rest/object.ts";
import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { fieldOf, isRecord, listAt } from "../../../../lib/record.ts";
import {
  bypassEntriesOf,
  type ComposePort,
  composePortsOf,
  composeText,
  isExposed,
  publicEntryOf,
  reasonText,
} from "../../../../wherry_api/deploy/compose_ports.ts";
import { type Note, noteOf } from "../../../../wherry_api/deploy/note.ts";
import {
  bypassedProtectionsAnnotation,
  formatEntries,
  localPortsAnnotation,
  localPortsOf,
  loopbackAddress,
  portIn,
  publicPortsAnnotation,
  publicPortsOf,
  withoutPublicTargets,
} from "../../../../wherry_api/networking/local_ports.ts";
import type { Bundle } from "../../bundle.ts";
import type { Manifest } from "../../manifest.ts";
import { findByKindAndName, isKind, isServiceOf, projectOf } from "../../record/workloads.ts";
import { isSet } from "../../settings/schema.ts";
import { hazard, serviceChanges } from "../comparison.ts";
import type { Hazard } from "../hazard.ts";
import type { ClusterSnapshot, LiveObject, PlanOptions } from "../plan.ts";
import { manualAnnotationsOf } from "../restricted_routes.ts";

/** The one question about all ports that an earlier release has opened. Confirming it closes them. */
export const closingHazardId = "in-use:ports";

/**
 * - "inherited": it should be private, but is open already, and stays so until the owner decides.
 * - "closing": the same in the owner's deploy of the files, which closes it if the owner confirms that.
 */
type Outcome = "open" | "local" | "inherited" | "closing";
type DecidedPort = ComposePort & { readonly outcome: Outcome };

export interface LocalPortsPlan {
  readonly bundle: Bundle;
  readonly hazards: readonly Hazard[];
  /** They describe a state, so each is shown once. */
  readonly lastingNotes: readonly Note[];
  /** For the next record. */
  readonly localPorts: string[];
}

export function planLocalPorts(
  observed: ClusterSnapshot,
  bundle: Bundle,
  options: PlanOptions,
  isApplied: (manifest: Manifest) => boolean,
): LocalPortsPlan {
  const recorded = observed.record?.localPorts ?? [];
  const ports = bundle.project === undefined ? [] : decidePorts(observed, bundle, options, isApplied);
  if (ports.length === 0) return { bundle, hazards: [], lastingNotes: [], localPorts: recorded };
  const manifests = bundle.manifests.map((manifest) => {
    const { kind, namespace, name } = manifest;
    const own = ports.filter(({ publisher }) => publisher.kind === kind.kind && publisher.name === name);
    if (isKind(manifest, "NetworkPolicy")) return withClosedTargets(manifest, ports);
    if (own.length === 0) return manifest;
    return isKind(manifest, "Service")
      ? withMarks(manifest, own, findByKindAndName(observed.objects, "Service", namespace, name)?.object)
      : withLoopbackHostPorts(manifest, own);
  });
  const applied = ports.filter((port) => isPortApplied(bundle, port, isApplied));
  const closing = applied.filter(({ outcome }) => outcome === "closing");
  const localPorts = [
    ...recorded.filter((port) => !applied.some((one) => one.port === port)),
    ...applied.filter(isClosed).map(({ port }) => port),
  ];
  return {
    bundle: { ...bundle, manifests },
    hazards: closing.length === 0 ? [] : [closingHazard(closing, observed, bundle)],
    lastingNotes: [...applied.flatMap(notesOf), ...unprotectedPortNotes(ports, bundle)],
    localPorts: [...new Set(localPorts)].sort(),
  };
}

const isClosed = ({ outcome }: DecidedPort) => outcome === "local" || outcome === "closing";

const isPortApplied = ({ manifests }: Bundle, { publisher }: ComposePort, isApplied: (one: Manifest) => boolean) =>
  manifests.some((one) => isKind(one, publisher.kind) && one.name === publisher.name && isApplied(one));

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
  const nextEngines = changes.flatMap(({ next }) => (next.description?.engine ? next.name : []));
  // What this deploy learns about an unchanged image was true before it too.
  const liveEngines = changes.flatMap(({ before, next }) =>
    before?.description?.engine || (before?.image === next.image && next.description?.engine) ? before.name : [],
  );
  const livePorts = portsOf(bundle, live, live, liveEngines);
  const isRollback = bundle.copyOf === "release";
  const isOwnersDeploy =
    options.refreshesServices === true &&
    options.isInvited !== true &&
    bundle.copyOf === undefined &&
    bundle.isSaved !== true &&
    bundle.owner?.type !== "source";

  const outcomeOf = (next: ComposePort): Outcome => {
    // A port is known by its number, so it keeps its state if its service is renamed.
    const before = livePorts.find(({ port, isLocal, isChosen }) => port === next.port && !(isLocal && isChosen));
    const liveService = livePorts.find(({ port, publisher }) => port === next.port && publisher.kind === "Service");
    const wasClosed = liveService?.isLocal ?? (!before && observed.record?.localPorts?.includes(next.port) === true);
    if (next.isChosen) {
      // After a rollback, the saved files may still have the address that the owner has since removed.
      const mayReopen = !isRollback && !(bundle.isSaved && liveService?.isChosen);
      const isServicePort = next.publisher.kind === "Service";
      return wasClosed && !mayReopen && (isServicePort || !next.isLocal) ? "local" : "open";
    }
    if (wasClosed) return "local";
    if (next.reasons.length === 0) return "open";
    const isInherited = before && isExposed(before) && next.reasons.every((one) => before.reasons.includes(one));
    if (!isInherited) return "local";
    return isOwnersDeploy && isPortApplied(bundle, next, isApplied) ? "closing" : "inherited";
  };
  return portsOf(bundle, bundle.manifests, nextObjects, nextEngines)
    .map((port) => ({ ...port, isChosen: port.isChosen || isMarkedByHand(port, live) }))
    .map((port) => ({ ...port, outcome: outcomeOf(port) }));
}

/** The mark outlives applies, because it is not in the last applied configuration. */
function isMarkedByHand({ port, publisher }: ComposePort, live: readonly LiveObject[]): boolean {
  const object = live.find((one) => isKind(one, publisher.kind) && one.name === publisher.name)?.object;
  return publicPortsOf({ metadata: { annotations: manualAnnotationsOf(object) } }).includes(port);
}

function portsOf(
  { project }: Bundle,
  workloads: readonly LiveObject[],
  objects: readonly LiveObject[],
  withEngine: readonly string[],
): ComposePort[] {
  const ofKind = (kind: string) => objects.filter((one) => isKind(one, kind)).map(({ object }) => object);
  const around = { services: ofKind("Service"), ingresses: ofKind("Ingress"), pods: ofKind("Pod"), withEngine };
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

/** The marks stay out of the last applied configuration, so that an earlier release's deploy does not remove them. */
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

/** A port with `mode: host` has no Service, so it gets the address in its container. */
function withLoopbackHostPorts(manifest: Manifest, ports: readonly DecidedPort[]): Manifest {
  const closed = ports.filter(isClosed).map(({ port }) => port);
  if (closed.length === 0) return manifest;
  const object = structuredClone(manifest.object);
  const containers = ["initContainers", "containers"].flatMap((key) => listAt(object, "spec", "template", "spec", key));
  for (const port of containers.flatMap((container) => listAt(container, "ports")).filter(isRecord))
    if (closed.includes(portIn(port, "hostPort"))) port.hostIP ??= loopbackAddress;
  return { ...manifest, object };
}

/** Closes the ports to other apps. That also keeps other hosts out at a node of an earlier release. */
function withClosedTargets(policy: Manifest, ports: readonly DecidedPort[]): Manifest {
  const own = ports.filter(({ service }) => policy.name === `${service}-networks`);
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
  return [
    noteOf`LocalPort: port ${port} of ${service} is served only at the server's 127.0.0.1, as for an SSH tunnel, because it ${cause}. To open it to other hosts and apps, write "${entry}" in ports`,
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
  const message = `${descriptions.join(", and ")}. Any host can reach ${them} now. This deploy would serve ${them} only at the server's 127.0.0.1, which cuts off any client on another host or in another app`;
  const remedy = `To keep ${them} open, write ${entries} in ports, or run "${commands.join(" && ")}"`;
  return { ...hazard("in-use", [], message, remedy), id: closingHazardId };
}
