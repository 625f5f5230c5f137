/** What the configuration of an image shows about its PostgreSQL. See "Descriptions" in apps/DESIGN.md. */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { exactImageOf } from "./exact_images.ts";

/** An image that has the variables of the official one. A field is absent if it is not known. */
export const PostgresImage = z.object({
  major: z.optional(z.int()),
  /** Such as "trixie" or "alpine". */
  distribution: z.optional(z.string().check(z.maxLength(20))),
  /** PGDATA. */
  directory: z.optional(z.string()),
  /** The server's command, if the image starts it by default. Empty if it starts something else. */
  command: z.optional(z.array(z.string())),
  /** True if ENTRYPOINT names the server, so that `command` cannot take the place of CMD. */
  isEntrypoint: z.optional(z.boolean()),
});
export type PostgresImage = z.infer<typeof PostgresImage>;

/** A pod condition. Its message is a JSON object with a `PostgresImage` for each such image that the pod has run. */
export const postgresImagesCondition = "wherry.io/PostgresImages";
const ImagesByReference = z.record(z.string(), PostgresImage);

const debianReleases: Readonly<Record<string, string>> = {
  10: "buster",
  11: "bullseye",
  12: "bookworm",
  13: "trixie",
  14: "forky",
};

/** Reads a variable from Docker's `Config`. */
export const variableOfConfig = (config: unknown, name: string): string | undefined =>
  listAt(config, "Env")
    .map(String)
    .findLast((one) => one.startsWith(`${name}=`))
    ?.slice(name.length + 1);

/** Reads Docker's `Config`. On Debian, PG_VERSION is a package's, such as 17.6-1.pgdg13+1. */
export function postgresOfConfig(config: unknown) {
  const wordsOf = (key: string) => listAt(config, key).map(String);
  const variable = (name: string) => variableOfConfig(config, name);
  const major = Number.parseInt(variable("PG_MAJOR") ?? "", 10);
  const version = variable("PG_VERSION");
  if (!Number.isSafeInteger(major) || version === undefined) return undefined;
  const debian = /pgdg(\d\d)/.exec(version)?.[1];
  const distribution = debian === undefined ? "alpine" : (debianReleases[debian] ?? `debian${debian}`);
  const words = [...wordsOf("Entrypoint"), ...wordsOf("Cmd")];
  // An entrypoint of the image's own usually ends by running the official one.
  const command = serverCommandIn(words, ["postgres"]) ?? (wordsOf("Cmd")[0] === "postgres" ? wordsOf("Cmd") : []);
  const isEntrypoint = wordsOf("Entrypoint").includes("postgres");
  return { major, distribution, directory: variable("PGDATA"), command, ...(isEntrypoint && { isEntrypoint }) };
}

/** Returns the server's command as an official entrypoint runs it, or undefined if the words start another program. */
export function serverCommandIn(given: readonly string[], servers: readonly string[]): string[] | undefined {
  const words = given.filter((word, at) => at > 0 || !word.endsWith("docker-entrypoint.sh"));
  const [first = "-"] = words;
  if (first.startsWith("-")) return [...servers.slice(0, 1), ...words];
  return servers.includes(first) ? words : undefined;
}

/** Returns what the nodes have reported about an image of a pod or a workload. `pods` may include those of others. */
export function reportedImageOf(
  object: unknown,
  image: string,
  pods: readonly unknown[] = [],
): PostgresImage | undefined {
  const [reported] = [object, ...pods].flatMap((pod) => {
    const condition = listAt(pod, "status", "conditions").find(
      (one) => fieldOf(one, "type") === postgresImagesCondition,
    );
    const text = condition === undefined ? "{}" : String(fieldOf(condition, "message"));
    const images = tryParseJsonAs(ImagesByReference, text) ?? {};
    return (Object.hasOwn(images, image) && images[image]) || [];
  });
  // A tag can move, so the workload's own record of the version outranks that of a pod.
  return merged(reported, exactImageOf(object, image)?.postgres);
}

/** Later sources outrank earlier ones. */
export const merged = (...sources: (PostgresImage | undefined)[]): PostgresImage | undefined =>
  sources.some(Boolean) ? Object.assign({}, ...sources) : undefined;
