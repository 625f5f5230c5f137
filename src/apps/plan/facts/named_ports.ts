/**
 * Keeps the old pods of a Compose service reachable during a rolling update that changes the container port. Old and
 * new pods use the same port name, `imagePortName`. When the port number changes, the Services and the NetworkPolicy
 * switch from the number to that name, so they match both versions.
 */
import type { AnyObject } from "../../../client/rest/object.ts";
import { isRecord, listAt } from "../../../lib/record.ts";
import { imagePortName } from "../../../wherry_api/deploy/image_ports.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { podTemplateOf, selects } from "../../model/objects/usage.ts";
import { containersOf, findByKindAndName, isActive, isKind } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot } from "./plan.ts";

const containerPorts = (workload: AnyObject) => containersOf(workload).flatMap(({ ports }) => ports ?? []);
const namedPortOf = (workload: AnyObject) =>
  containerPorts(workload).find(({ name }) => name === imagePortName)?.containerPort;
const isTcp = ({ protocol = "TCP" }: { readonly protocol?: unknown }) => protocol === "TCP";

/**
 * Gives one of the workload's container ports the name `imagePortName`. `ports` lists the candidate port numbers. The
 * workload is returned unchanged if there is not exactly one candidate, or if a port already has that name.
 */
export function withNamedPort(workload: Manifest, ports: readonly unknown[]): Manifest {
  const [containerPort] = ports;
  if (ports.length !== 1 || typeof containerPort !== "number" || namedPortOf(workload.object) !== undefined)
    return workload;
  const object = structuredClone(workload.object);
  const [container] = podTemplateOf(object)?.spec.containers ?? [];
  const portsWithSameNumber = containerPorts(object).filter((one) => one.containerPort === containerPort);
  // Skip the port if UDP uses the same number. A strategic merge patch identifies ports only by number, so it might put
  // the name on the UDP port.
  if (container === undefined || !portsWithSameNumber.every(isTcp)) return workload;
  const namedPort = { name: imagePortName, containerPort, protocol: "TCP" };
  if (portsWithSameNumber[0] !== undefined) Object.assign(portsWithSameNumber[0], namedPort);
  else Object.assign(container, { ports: [...(container.ports ?? []), namedPort] });
  return { ...workload, object };
}

/**
 * Rewrites a Service or NetworkPolicy to refer to its workload's port by name. This is done only if this deploy changes
 * the port number, or if the live object already uses the name. Otherwise, the manifest keeps the number.
 */
export function withNamedTargets(
  { objects }: ClusterSnapshot,
  workloads: readonly Manifest[],
  manifest: Manifest,
): Manifest {
  if (!isKind(manifest, "Service", "NetworkPolicy")) return manifest;
  const liveOf = ({ kind, namespace, name }: Manifest) =>
    findByKindAndName(objects, kind.kind, namespace, name)?.object;
  const workload = workloads.find((one) => selects(manifest.object, one.object));
  const live = liveOf(manifest);
  const liveWorkload = workload && liveOf(workload);
  if (workload === undefined || live === undefined || liveWorkload === undefined) return manifest;
  const oldPort = namedPortOf(liveWorkload);
  const newPort = namedPortOf(workload.object);
  if (oldPort === undefined || newPort === undefined) return manifest;

  const portField = isKind(manifest, "Service") ? "targetPort" : "port";
  const refersToPort = (object: AnyObject, port: unknown) =>
    tcpPortEntries(object).some((one) => one[portField] === port);
  // If the manifest still refers to the old port, the new port is an addition rather than a replacement, so keep the
  // numbers.
  if (oldPort !== newPort && refersToPort(manifest.object, oldPort)) return manifest;
  const pods = objects.filter((one) => isKind(one, "Pod") && isActive(one) && selects(live, one.object));
  const canSwitch = refersToPort(live, oldPort) && pods.every(({ object }) => namedPortOf(object) !== undefined);
  if (!refersToPort(live, imagePortName) && !(oldPort !== newPort && canSwitch)) return manifest;

  const object = structuredClone(manifest.object);
  for (const entry of tcpPortEntries(object))
    if (entry[portField] === newPort) Object.assign(entry, { [portField]: imagePortName });
  return { ...manifest, object };
}

/** The TCP ports of a Service, or of a NetworkPolicy's ingress rules. */
const tcpPortEntries = (object: AnyObject) =>
  [object.spec, ...listAt(object, "spec", "ingress")]
    .flatMap((one) => listAt(one, "ports"))
    .filter(isRecord)
    .filter(isTcp);
