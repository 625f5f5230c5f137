/** Reads the container of a database. Pure. */
import { engineOf } from "../../../wherry_api/deploy/databases.ts";
import type { Container } from "../record/workloads.ts";

const servers = { postgres: ["postgres"], mariadb: ["mariadbd", "mysqld"], redis: ["redis-server"] };

/**
 * Returns the server's command as the image's entrypoint runs it. Undefined for any other container, such as one that
 * only uses the image's client.
 */
export function serverCommandOf({ image = "", command = [], args = [] }: Container): string[] | undefined {
  const engine = engineOf(image);
  if (engine === undefined) return undefined;
  const words = [...command, ...args].filter((word, at) => at > 0 || !word.endsWith("docker-entrypoint.sh"));
  const [first = "-"] = words;
  if (first.startsWith("-")) return [...servers[engine].slice(0, 1), ...words];
  return servers[engine].includes(first) ? words : undefined;
}
