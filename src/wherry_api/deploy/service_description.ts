/** What a service is. See "Descriptions" in apps/DESIGN.md. Pure. */
import * as z from "zod/mini";
import { fieldOf, listAt } from "../../lib/record.ts";
import { oneOffLabel } from "./compose_label.ts";
import { engines, lookUpImage, postgresOfTag, serverProgramsOf } from "./database_table.ts";
import { hasArchiveArgs } from "./databases.ts";
import { PostgresImage, reportedImageOf, serverCommandIn } from "./postgres_image.ts";

export const ServiceDescription = z.object({
  /** Set if `wherry db` works with it. An engine of a later release is read as none. */
  engine: z.catch(z.optional(z.enum(engines)), undefined),
  /** True if its command starts the engine's server. An image that is named after an engine may run only a client. */
  isServer: z.optional(z.boolean()),
  /** PostgreSQL's version, if it is known. The distribution "debian" stands for any of its releases. */
  major: z.optional(z.int()),
  distribution: z.optional(z.string()),
  /** True if it is a database or another store, or writes to a volume. */
  holdsData: z.optional(z.boolean()),
  isOneShot: z.optional(z.boolean()),
  /** The language for which Wherry has generated its Dockerfile, such as "node" or "static". */
  recipe: z.optional(z.string()),
  /** What was read from its image. It is kept, because the image may be gone when it is next needed. */
  postgresImage: z.optional(PostgresImage),
});
export type ServiceDescription = z.infer<typeof ServiceDescription>;

/** The facts that a service's objects do not show. */
export type KnownFacts = Pick<ServiceDescription, "postgresImage" | "recipe">;

export interface ContainerView {
  readonly image?: string | undefined;
  readonly command?: readonly string[] | undefined;
  readonly args?: readonly string[] | undefined;
  readonly volumeMounts?: readonly { readonly mountPath?: string | undefined }[] | undefined;
}

/** Describes a container of a live pod, or of a live workload with the pods of its namespace. */
export const describeLive = (object: unknown, container: ContainerView, pods?: readonly unknown[]) =>
  describeService(object, container, { postgresImage: reportedImageOf(object, container.image ?? "", pods) });

/** `object` is the container's pod or workload. `writesToVolume` comes from those who have resolved its mounts. */
export function describeService(
  object: unknown,
  container: ContainerView,
  { postgresImage, recipe }: KnownFacts = {},
  writesToVolume = false,
): ServiceDescription {
  const named = lookUpImage(container.image);
  const isOneShot =
    [object, ...listAt(object, "metadata", "ownerReferences")].some((one) => /Job$/.test(`${fieldOf(one, "kind")}`)) ||
    fieldOf(object, "metadata", "labels", oneOffLabel) !== undefined;
  const engine = named.engine ?? (!isOneShot && runsPostgres(container, postgresImage) ? "postgres" : undefined);
  const version = postgresImage?.major === undefined ? postgresOfTag(String(container.image)) : postgresImage;
  return {
    ...(engine && { engine }),
    ...(!isOneShot && serverCommandOf(container, { engine, postgresImage }) && { isServer: true }),
    ...(engine === "postgres" && version.major !== undefined && { major: version.major }),
    ...(engine === "postgres" && version.distribution && { distribution: version.distribution }),
    ...((engine || writesToVolume || named.likelyPorts.length > 0) && { holdsData: true }),
    ...(isOneShot && { isOneShot }),
    ...(recipe && { recipe }),
    ...(postgresImage && { postgresImage }),
  };
}

/**
 * A service's image, and its description if there is one. The questions below take both, because the description
 * knows an image of the owner's, and the table knows the databases whose programs Wherry cannot run.
 */
export interface DescribedImage {
  readonly image?: string | undefined;
  readonly description?: ServiceDescription | undefined;
}

/** Whether the service is a database of any kind, so that two of it must never share their data. */
export const isDatabaseService = ({ image, description }: DescribedImage): boolean =>
  description?.isServer === true || lookUpImage(image).isDatabase;

export const isSqlService = ({ image, description }: DescribedImage): boolean =>
  (description?.engine === "postgres" && description.isServer === true) || lookUpImage(image).isSql;

/** Whether the service may be a database, a cache or a message broker. One of their clients can match too. */
export const mayBeStore = ({ image, description }: DescribedImage): boolean =>
  description?.engine !== undefined || lookUpImage(image).likelyPorts.length > 0;

/** Whether another major version of the service's image may not open its data. */
export const hasVersionedData = ({ image, description }: DescribedImage): boolean =>
  description?.engine === "postgres" || lookUpImage(image).series !== undefined;

/** The planner reads manifests before the API server has validated them. */
const wordsOf = ({ command = [], args = [] }: ContainerView) => [command, args].flat().map(String);

/** Returns the server's command as the entrypoint runs it. Undefined if the container starts another program. */
export function serverCommandOf(
  container: ContainerView,
  { engine, postgresImage }: Pick<ServiceDescription, "engine" | "postgresImage">,
): string[] | undefined {
  const words = wordsOf(container);
  const ofImage = words.length === 0 && postgresImage?.command?.length ? postgresImage.command : undefined;
  return engine && serverCommandIn(ofImage ?? words, serverProgramsOf(engine));
}

/** Whether the command has a shell script that starts PostgreSQL. */
export const hasServerScript = (container: ContainerView): boolean =>
  wordsOf(container).some((script) => /(\bexec|docker-entrypoint\.sh) +postgres(\s|$)/.test(script));

function runsPostgres(container: ContainerView, image: PostgresImage | undefined): boolean {
  const words = wordsOf(container);
  // Only a deploy that has recognized the server adds these.
  if (hasArchiveArgs(container)) return true;
  if (image === undefined) return false;
  // An entrypoint of the owner's ends by running its arguments, but a client takes them for the name of a database.
  if (container.args?.[0] === "postgres") return !/(^|\/)(psql|pg_[a-z]+)$/.test(`${words[0]}`);
  if (serverCommandIn(words, ["postgres"]) === undefined) return hasServerScript(container);
  if (container.command?.length) return true;
  // Versions before 0.6.0 did not read the image's command.
  return image.command ? image.command.length > 0 : looksLikePostgres(container);
}

/** A backup job mounts no data directory. */
export const looksLikePostgres = (container: ContainerView): boolean =>
  lookUpImage(container.image).family === "postgres" ||
  listAt(container, "volumeMounts").some((one) => /^\/var\/lib\/postgresql(\/|$)/.test(`${fieldOf(one, "mountPath")}`));
