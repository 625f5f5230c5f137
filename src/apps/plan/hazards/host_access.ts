/** Finds what a template's services would get beyond their own containers and volumes. The owner has not written it. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { deviceAccess, hostStorageOf, privilegesOf } from "../../../wherry_api/access/host_access.ts";
import { templateFileOf } from "../../compose/project/header.ts";
import { hostAccessMarkerVolume } from "../../compose/service/host_access.ts";
import { sharedNetworkPrefix } from "../../compose/service/networks.ts";
import { templateOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { podSpecOf } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { projectOf } from "../../model/objects/workloads.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import { publishedPorts } from "./firewall.ts";

export function hostAccessHazards({ bundle, manifestsToApply, liveOf }: Comparison): Hazard[] {
  const template = templateFileOf(bundle.definition?.files);
  if (template === undefined) return [];
  const isOwn = (kind: string, name: unknown) =>
    bundle.manifests.some((one) => {
      const live = liveOf(one);
      return one.kind.kind === kind && one.name === name && (live === undefined || projectOf(live) === bundle.project);
    });
  const ownNetwork = `${bundle.projectName ?? bundle.project}_default`;
  const allAccessOf = (object: AnyObject) => [...accessOf(object, isOwn), ...sharedNetworksOf(object, ownNetwork)];
  return manifestsToApply.flatMap((manifest) => {
    const granted = allAccessOf(liveOf(manifest)?.object ?? {});
    const added = allAccessOf(manifest.object).filter((access) => !granted.includes(access));
    if (added.length === 0) return [];
    return hazard(
      "restriction",
      [manifest.kind.kind === "Service" ? "ports" : "host", manifest.name],
      `${manifest.name} from the template ${template.name} would get ${[...new Set(added)].join(", ")}`,
      "Go ahead only if you trust the template with that",
    );
  });
}

/** A network that is external or has a name admits its members to every app that uses that name. */
const sharedNetworksOf = (object: AnyObject, ownNetwork: string): string[] =>
  Object.keys(podTemplateOf(object)?.labels ?? {})
    .filter((key) => key.startsWith(sharedNetworkPrefix) && key !== sharedNetworkPrefix + ownNetwork)
    .map((key) => `access to other apps on the network ${key.slice(sharedNetworkPrefix.length)}`);

function accessOf(object: AnyObject, isOwn: (kind: string, name: unknown) => boolean): string[] {
  const ports = publishedPorts(object).map(({ published, protocol }) => `the server's port ${published}/${protocol}`);
  const spec = podSpecOf(object);
  if (spec === undefined) return ports;
  const existing = (kind: string, name: unknown, title = kind) =>
    name !== undefined && !isOwn(kind, name) && `the existing ${title} ${name}`;
  const volumes = (spec.volumes ?? []).flatMap((volume) => [
    volume.name === hostAccessMarkerVolume.name ? deviceAccess : hostStorageOf(spec, volume),
    existing("Secret", volume.secret?.secretName),
    existing("ConfigMap", volume.configMap?.name),
    existing("PersistentVolumeClaim", volume.persistentVolumeClaim?.claimName, "volume"),
  ]);
  const privileges = privilegesOf({ spec, metadata: templateOf(object)?.metadata });
  return [...privileges, ...volumes, ...ports].filter((access) => typeof access === "string");
}
