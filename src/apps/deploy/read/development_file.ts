/** Recognises a Compose file beside a Dockerfile or source code that may be meant only for development. */

import { parseDocument } from "yaml";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { lookUpImage } from "../../../wherry_api/deploy/database_table.ts";

const databasePort = /:(1433|3306|5432|5672|6379|9200|11211|27017)(\/tcp)?$/;

/** Returns why the owner has to choose between the two, or undefined. `texts` are the Compose files. */
export function developmentSignOf(
  texts: readonly string[],
  hasDomain: boolean,
  app = "the Dockerfile",
): string | undefined {
  const files = texts.map(parse);
  const services: unknown[] = files.flatMap((file) => Object.values(fieldOf(file, "services") ?? {}));
  const ports = services.flatMap(publishedPortsOf);
  // The variables are not known yet, so the image decides if one of them holds the port.
  const [database] = services.flatMap((service) =>
    publishedPortsOf(service).filter((port) => databasePort.test(port) || (port.includes("$") && isDatabase(service))),
  );
  if (database !== undefined) return `it would publish a database's port (${database}) on the server`;
  if (files.some((file) => fieldOf(file, "include")) || services.some((one) => fieldOf(one, "extends", "file")))
    return "it takes services from other files, which may publish a database's port";
  if (services.some((one) => fieldOf(one, "environment", "LARAVEL_SAIL"))) return "it belongs to Laravel Sail";
  const mayBuild = services.some((service) => fieldOf(service, "build") ?? fieldOf(service, "extends"));
  // The files of Symfony and Spring leave the server's port to Docker.
  const hasRandomPort = services.some((one) => listAt(one, "ports").some((port) => /^\d+$/.test(`${port}`)));
  const wouldPublish = services.length > 0 && (hasDomain || ports.length > 0 || hasRandomPort);
  return wouldPublish && !mayBuild ? `none of its services builds ${app}` : undefined;
}

const isDatabase = (service: unknown) =>
  lookUpImage(String(fieldOf(service, "image")).replace(/:\$.*/, "")).likelyPorts.some((port) =>
    databasePort.test(`:${port}`),
  );

const publishedPortsOf = (service: unknown): string[] =>
  listAt(service, "ports")
    .map((port) => (isRecord(port) ? [port.host_ip, port.published, port.target].filter(Boolean).join(":") : `${port}`))
    .filter((port) => /[:$]/.test(port) && !/^(127\.|\[?::1\b)/.test(port));

function parse(text: string): unknown {
  try {
    return parseDocument(text, { merge: true, logLevel: "silent" }).toJS({ maxAliasCount: 10_000 });
  } catch {
    // The conversion reports invalid YAML.
    return undefined;
  }
}
