/**
 * Closes the private ports that are open in a backup from before 0.7.0, because the owner may have closed them since.
 * See "Local ports" in apps/plan/DESIGN.md.
 */
import type { Client } from "../../../client/client.ts";
import {
  type ComposePort,
  composePortsOf,
  composeText,
  isExposed,
  publicEntryOf,
  reasonText,
  withLoopbackHostPorts,
} from "../../../wherry_api/deploy/compose_ports.ts";
import { formatEntries, localPortsAnnotation, localPortsOf } from "../../../wherry_api/networking/local_ports.ts";
import type { BackedUpObject } from "../../backup/objects.ts";
import type { AnyRecord, RestorableObject } from "../../backup/restored_objects.ts";
import { kindOf } from "../trash/create_objects.ts";
import { metadataOf } from "../trash/undeleted_objects.ts";
import { getIfExists } from "./restore_volume.ts";

/** Changes only the objects that the restore will create. `originals` are all objects of the backup's namespace. */
export async function withPrivatePortsClosed(
  client: Client,
  restorable: readonly RestorableObject[],
  originals: readonly BackedUpObject[],
): Promise<{ readonly objects: RestorableObject[]; readonly warnings: string[] }> {
  const around = {
    services: objectsIn(restorable, "services"),
    ingresses: objectsIn(restorable, "ingresses"),
    pods: objectsIn(originals, "pods"),
  };
  const exposed = objectsIn(restorable, "deployments", "daemonsets", "jobs")
    .flatMap((workload) => composePortsOf(String(workload.kind), workload, around))
    .filter(isExposed);
  const objects: RestorableObject[] = [];
  const warnings: string[] = [];
  for (const each of restorable) {
    const metadata = metadataOf(each.object);
    const own = exposed.filter(
      ({ publisher }) => publisher.kind === each.object.kind && publisher.name === metadata.name,
    );
    const closes = own.length > 0 && (await getIfExists(client, kindOf(each), metadata)) === undefined;
    objects.push(closes ? { ...each, object: withClosedPorts(each, own) } : each);
    if (closes) warnings.push(...own.map(warningFor));
  }
  return { objects, warnings };
}

const objectsIn = (objects: readonly RestorableObject[], ...plurals: readonly string[]) =>
  objects.filter(({ plural }) => plurals.includes(plural)).map(({ object }) => object);

function withClosedPorts({ plural, object }: RestorableObject, ports: readonly ComposePort[]): AnyRecord {
  if (plural !== "services") return withLoopbackHostPorts(object, ports);
  const metadata = metadataOf(object);
  const local = formatEntries([...localPortsOf(object), ...ports.map(({ port }) => port)]);
  return {
    ...object,
    metadata: { ...metadata, annotations: { ...metadata.annotations, [localPortsAnnotation]: local } },
  };
}

const warningFor = (port: ComposePort) =>
  `port ${composeText(port.port)} of ${port.service} is open in the backup, but will be served only at the server's 127.0.0.1, because it ${reasonText(port)}. To open it, write "${publicEntryOf(port)}" in ports, and deploy`;
