/** Recognises a Compose file beside a Dockerfile that may be meant only for development. */
import { parseDocument } from "yaml";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";

const databasePort = /:(1433|3306|5432|5672|6379|9200|11211|27017)(\/tcp)?$/;

/** Returns why the owner has to choose between the two, or undefined. `texts` are the Compose files. */
export function developmentSignOf(texts: readonly string[], hasDomain: boolean): string | undefined {
  const services = texts.flatMap(servicesIn);
  const ports = services
    .flatMap((service) => listAt(service, "ports"))
    .map((port) => (isRecord(port) ? [port.host_ip, port.published, port.target].filter(Boolean).join(":") : `${port}`))
    .filter((port) => port.includes(":") && !/^(127\.|\[?::1\b)/.test(port));
  const database = ports.find((port) => databasePort.test(port));
  if (database !== undefined) return `it would publish a database's port (${database}) on the server`;
  const mayBuild = services.some((service) => fieldOf(service, "build") ?? fieldOf(service, "extends"));
  const wouldPublish = services.length > 0 && (hasDomain || ports.length > 0);
  return wouldPublish && !mayBuild ? "none of its services builds the Dockerfile" : undefined;
}

function servicesIn(text: string): unknown[] {
  try {
    const file = parseDocument(text, { merge: true, logLevel: "silent" }).toJS({ maxAliasCount: 10_000 });
    return Object.values(fieldOf(file, "services") ?? {});
  } catch {
    // The conversion reports invalid YAML.
    return [];
  }
}
