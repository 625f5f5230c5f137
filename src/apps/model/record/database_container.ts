/** Reads the container of a database: its networks, and PostgreSQL's data. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { describeLive } from "../../../wherry_api/deploy/service_description.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { sharedNetworkPrefix } from "../../compose/service/networks.ts";
import type { LiveObject } from "../objects/manifest.ts";
import { podTemplateOf } from "../objects/usage.ts";
import { type Container, containersOf } from "../objects/workloads.ts";
import type { RecordedMount, RecordedService } from "./record.ts";
import { withoutTrailingSlash } from "./services.ts";
import { variablesOf } from "./variables.ts";

/** `objects` has its pods. */
export function isDatabase(workload: AnyObject, objects: readonly LiveObject[]): boolean {
  const pods = objects.map(({ object }) => object).filter(({ kind }) => kind === "Pod");
  return containersOf(workload).every((container) => describeLive(workload, container, pods).isServer);
}

/** The networks on which other apps reach the workload. */
export const sharedNetworksOf = (workload: AnyObject): string[] =>
  Object.keys(podTemplateOf(workload)?.labels ?? {}).flatMap((label) =>
    label.startsWith(sharedNetworkPrefix) ? label.slice(sharedNetworkPrefix.length) : [],
  );

export const isPostgres = (service: RecordedService): boolean => service.description.engine === "postgres";

export const oldVolumePath = "/var/lib/postgresql/data";
export const newVolumePath = "/var/lib/postgresql";
/** The image's VOLUME, which moved in version 18. */
export const volumePathOf = (major: number): string => (major < 18 ? oldVolumePath : newVolumePath);

export interface PostgresData {
  /** PGDATA. */
  readonly directory: string;
  readonly isDefault: boolean;
  /** Undefined if the directory is in no mount, or in an image's VOLUME that has no claim yet. */
  readonly mount: RecordedMount | undefined;
}

/** `objects` has the Secrets with the container's variables. */
export function postgresDataOf(
  { namespace, mounts, description }: RecordedService,
  container: Container | undefined,
  major: number,
  objects: readonly LiveObject[],
): PostgresData {
  const volume = volumePathOf(major);
  const own = container && variablesOf(container, namespace, objects).get("PGDATA");
  const directory = withoutTrailingSlash(
    own || description.postgresImage?.directory || (major < 18 ? volume : `${volume}/${major}/docker`),
  );
  const [path] = [...mounts.map((one) => one.path), volume]
    .filter((one) => isWithin(directory, one))
    .sort((a, b) => b.length - a.length);
  return { directory, isDefault: !own, mount: mounts.find((one) => one.path === path) };
}
