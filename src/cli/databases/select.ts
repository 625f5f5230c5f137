/** Finds the database that APP or APP/SERVICE stands for. */

import { Option } from "@commander-js/extra-typings";
import { readList } from "../../client/rest/object.ts";
import { appCommand, quoted, serviceCommand } from "../../health/diagnosis/command_text.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { DatabaseTarget } from "../../wherry_api/deploy/database_api.ts";
import { type RunningDatabase, runningDatabases } from "../../wherry_api/deploy/database_clients.ts";
import { lookUpImage } from "../../wherry_api/deploy/database_table.ts";
import { reportedImageOf } from "../../wherry_api/deploy/postgres_image.ts";
import { selectForChange } from "../apps/selection.ts";
import type { Cli } from "../cli.ts";
import { projectSelector } from "../compose/target.ts";
import { UsageError } from "../errors.ts";
import { printable } from "../output/table.ts";

export const databaseOption = new Option(
  "--database <name>",
  "One of the service's databases (default: the one that its variables name)",
);

/** Without a service, an SQL server is preferred to a container that only uses its image, and that to Redis. */
export async function selectDatabase(cli: Cli, argument: string, database: string | undefined) {
  if (database === "") throw new UsageError("--database needs a name");
  const { id, service } = await selectForChange(cli, argument);
  const { api } = await cli.session();
  const labelSelector = projectSelector(id.name);
  const pods = await readList(api, podKind, id.namespace, { labelSelector });
  const running = runningDatabases(pods);
  const named = running.filter((one) => one.service === (service?.name ?? one.service));
  const servers = named.filter(({ isServer }) => isServer);
  const isSql = ({ engine }: RunningDatabase) => engine !== "redis";
  const candidates = [servers.filter(isSql), named.filter(isSql)].find(({ length }) => length > 0) ?? named;
  // These were the only ones that versions before 0.6.0 knew, so a command that names no service still gets the same
  // one.
  const established = candidates.filter(({ pod, service: name }) =>
    /^(postgres|mariadb|redis)$/.test(lookUpImage(pod.spec.containers.find((one) => one.name === name)?.image).name),
  );
  const [first, second] = established.length === 1 ? established : candidates;
  if (first === undefined) {
    const status = service ? serviceCommand("status", id, service.name) : appCommand("status", id);
    const problem = `${argument} has no PostgreSQL, MariaDB, MySQL, Redis or Valkey that is running now`;
    const hasImage = pods.some((pod) =>
      pod.spec.containers.some(
        ({ name, image = "" }) => name === (service?.name ?? name) && reportedImageOf(pod, image),
      ),
    );
    const hint = hasImage ? ". A PostgreSQL that a script starts counts only if its command is postgres" : "";
    throw new Error(printable(`${problem}${hint}. To see its services: ${status}`));
  }
  if (second !== undefined) {
    const names = candidates.map((one) => one.service).join(", ");
    const example = quoted(`${id.name}/${first.service}`);
    throw new UsageError(printable(`${id.name} has several databases. Name one of ${names}, as in ${example}`));
  }
  const target: DatabaseTarget = { namespace: id.namespace, app: id.name, service: first.service, database };
  return { ...first, id, target };
}

/** The route's own messages need no status. */
export function rethrowPlainly(error: unknown): never {
  if (!(error instanceof StatusError) || error.code === 401 || error.code === 403) throw error;
  throw new Error(error.message);
}
