/** Reads the container of a database: its command, and PostgreSQL's version and data. Pure. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { engineOf } from "../../../wherry_api/deploy/databases.ts";
import type { ExactImage } from "../../../wherry_api/deploy/exact_images.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { sharedNetworkPrefix } from "../../compose/networks.ts";
import type { LiveObject } from "../plan/plan.ts";
import { podTemplateOf } from "../plan/usage.ts";
import type { RecordedMount, RecordedService } from "../record/record.ts";
import { withoutTrailingSlash } from "../record/services.ts";
import { variablesOf } from "../record/variables.ts";
import { type Container, containersOf } from "../record/workloads.ts";

const servers = { postgres: ["postgres"], mariadb: ["mariadbd", "mysqld"], redis: ["redis-server"] };

/**
 * Returns the server's command as the image's entrypoint runs it. Undefined for any other container, such as one that
 * only uses the image's client.
 */
export function serverCommandOf({ image = "", command = [], args = [] }: Container): string[] | undefined {
  const engine = engineOf(image);
  if (engine === undefined) return undefined;
  // The planner reads manifests before the API server has validated them.
  const given = [command, args].flat().map(String);
  const words = given.filter((word, at) => at > 0 || !word.endsWith("docker-entrypoint.sh"));
  const [first = "-"] = words;
  if (first.startsWith("-")) return [...servers[engine].slice(0, 1), ...words];
  return servers[engine].includes(first) ? words : undefined;
}

export const isDatabase = (workload: AnyObject): boolean =>
  containersOf(workload).every((container) => serverCommandOf(container) !== undefined);

/** The networks on which other apps reach the workload. */
export const sharedNetworksOf = (workload: AnyObject): string[] =>
  Object.keys(podTemplateOf(workload)?.labels ?? {}).flatMap((label) =>
    label.startsWith(sharedNetworkPrefix) ? label.slice(sharedNetworkPrefix.length) : [],
  );

export const isPostgres = ({ image = "" }: Pick<Container, "image">): boolean => engineOf(image) === "postgres";

export interface PostgresVersion {
  readonly major: number | undefined;
  /** "debian" stands for any of its releases. */
  readonly distribution: string | undefined;
}

/** The image's own variables outrank its tag, which can move. */
export function postgresVersionOf(image: string, exact?: Pick<ExactImage, "postgres">): PostgresVersion {
  const [, tag] = image.replace(/^[^@]*\/|@.*/g, "").split(":");
  const major = Number.parseInt(tag ?? "", 10) || undefined;
  const distribution = tag && (/alpine|buster|bullseye|bookworm|trixie|forky/.exec(tag)?.[0] ?? "debian");
  return exact?.postgres ?? { major, distribution };
}

export const [oldVolumePath, newVolumePath] = ["/var/lib/postgresql/data", "/var/lib/postgresql"];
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
  { namespace, mounts }: RecordedService,
  container: Container | undefined,
  major: number,
  objects: readonly LiveObject[],
): PostgresData {
  const volume = volumePathOf(major);
  const own = container && variablesOf(container, namespace, objects).get("PGDATA");
  const directory = withoutTrailingSlash(own || (major < 18 ? volume : `${volume}/${major}/docker`));
  const [path] = [...mounts.map((one) => one.path), volume]
    .filter((one) => isWithin(directory, one))
    .sort((a, b) => b.length - a.length);
  return { directory, isDefault: !own, mount: mounts.find((one) => one.path === path) };
}
