/** Recognises a Compose file beside a Dockerfile or source code that may be meant only for development. */

import { parseDocument } from "yaml";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { isDataPort } from "../../../wherry_api/deploy/data_servers.ts";

/** RabbitMQ's port. Wherry does not close a broker's. */
const brokerPort = /:5672(\/tcp)?$/;
const hostAddress = /^(\d+\.\d+\.\d+\.\d+|\[?[\da-f]*:[\da-f]*:[\da-f:]*\]|::):/;

/** Returns why the owner has to choose between the two, or undefined. `texts` are the Compose files. */
export function developmentSignOf(
  texts: readonly string[],
  hasDomain: boolean,
  app = "the Dockerfile",
): string | undefined {
  const files = texts.map(parse);
  const services: unknown[] = files.flatMap((file) => Object.values(fieldOf(file, "services") ?? {}));
  const [exposed] = services.flatMap((service) =>
    openPortsOf(service).filter((port) => isOfDatabase(service, port) || brokerPort.test(port)),
  );
  if (exposed !== undefined) return `it would open the port of a database or a broker (${exposed}) to every host`;
  if (services.some((one) => fieldOf(one, "environment", "LARAVEL_SAIL"))) return "it belongs to Laravel Sail";
  if (services.some((service) => fieldOf(service, "build"))) return undefined;
  if (files.some((file) => fieldOf(file, "include")) || services.some((one) => fieldOf(one, "extends", "file")))
    return `it takes services from other files, which may not build ${app}`;
  // The files of Symfony and Spring leave the server's port to Docker.
  const hasRandomPort = services.some((one) => listAt(one, "ports").some((port) => /^\d+$/.test(`${port}`)));
  const hasPort = services.some((service) => publishedPortsOf(service).length > 0);
  const wouldPublish = services.length > 0 && (hasDomain || hasPort || hasRandomPort);
  const mayBuild = services.some((service) => fieldOf(service, "extends"));
  return wouldPublish && !mayBuild ? `none of its services builds ${app}` : undefined;
}

/** The variables are not known yet, so the image decides if one of them holds the port. */
function isOfDatabase(service: unknown, port: string): boolean {
  const image = String(fieldOf(service, "image")).replace(/:\$.*/, "");
  return isDataPort({ image }, Number(/(\d+)\}?(\/\w+)?$/.exec(port)?.[1]));
}

/** Leaves out the ports that Wherry closes. */
const openPortsOf = (service: unknown): string[] =>
  publishedPortsOf(service).filter((port) => hostAddress.test(port) || !isOfDatabase(service, port));

const publishedPortsOf = (service: unknown): string[] =>
  listAt(service, "ports")
    .map((port) => (isRecord(port) ? [port.host_ip, port.published, port.target].filter(Boolean).join(":") : `${port}`))
    .filter((port) => /[:$]/.test(port) && !/^(127\.|\[?::1\b)/.test(port));

function parse(text: string): unknown {
  try {
    return parseDocument(text, { merge: true, logLevel: "silent", uniqueKeys: false }).toJS({ maxAliasCount: 10_000 });
  } catch {
    // The conversion reports invalid YAML.
    return undefined;
  }
}
