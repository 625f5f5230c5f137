/** Identifies the data behind a Compose mount as Docker would, and names the Kubernetes objects that hold that data. */
import { isRecord } from "../../../lib/record.ts";
import { objectName } from "../project/names.ts";
import { resolvePath } from "../project/project.ts";
import type { ConversionContext } from "../service/context.ts";
import type { DataIdentity } from "../service/mounts.ts";
import type { YamlMapping } from "../syntax/short_syntax.ts";

export const cleanPath = (path: string) => resolvePath("/", path, "~");

export interface ServiceNames {
  /** The service's name in the Compose file. */
  readonly service: string;
  /** The service's Kubernetes object name. */
  readonly name: string;
}

export const anonymousVolumeIdentity = ({ name }: ServiceNames, target: string): DataIdentity => ({
  type: "anonymous",
  service: name,
  path: cleanPath(target),
});

/**
 * Identifies a bind mount by its source path. A path that belongs to the project is made relative to the project
 * directory, so that it is the same in every checkout.
 */
export function pathIdentity({ project: { directory, relativePaths } }: ConversionContext, path: string): DataIdentity {
  if (relativePaths?.has(path) !== true && !`${path}/`.startsWith(`${directory}/`))
    return { type: "path", source: path };
  const [from = [], to = []] = [directory, path].map((one) => one.split("/").filter(Boolean));
  const firstDifference = from.findIndex((part, at) => part !== to[at]);
  const commonLength = firstDifference < 0 ? from.length : firstDifference;
  const parentSteps = from.slice(commonLength).map(() => "..");
  return {
    type: "path",
    source: [...(parentSteps.length === 0 ? ["."] : parentSteps), ...to.slice(commonLength)].join("/"),
  };
}

export const isExternal = ({ external }: YamlMapping) => isRecord(external) || String(external) === "true";

/**
 * Returns the explicit name of a volume, config or secret, or `key` if it has none. Older Compose files give the name
 * as `external: {name: NAME}`.
 */
export const explicitNameOrKey = ({ external, name }: YamlMapping, key: string) =>
  String((isRecord(external) && external.name) || name || key);

/**
 * Converts `text` to a Kubernetes object name. Rejects the project if two Compose names map to the same object name, as
 * db_data and db-data would. `origin` identifies the Compose entry that the name is for.
 */
export function uniqueObjectName(
  { composeNamesByObject, reject }: ConversionContext,
  kind: string,
  text: string,
  origin = text,
): string {
  const name = objectName(text);
  const firstOrigin = composeNamesByObject.get(`${kind}/${name}`) ?? origin;
  if (firstOrigin !== origin)
    reject(
      `the ${kind}s ${firstOrigin} and ${origin} would both be named ${name}, and share their data. Rename one of them`,
    );
  composeNamesByObject.set(`${kind}/${name}`, firstOrigin);
  return name;
}
