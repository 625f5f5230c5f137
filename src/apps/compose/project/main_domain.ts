/** Connects a Compose file's first domain variable with the app's main domain, which `--host` sets. */

import { fieldOf, isRecord } from "../../../lib/record.ts";
import { urlOfHost } from "../../../wherry_api/networking/apps_domain.ts";
import type { TlsMode } from "../../../wherry_api/networking/tls_annotation.ts";
import { parseDomainText } from "../syntax/domain_text.ts";
import type { YamlMapping } from "../syntax/short_syntax.ts";
import { declaredRoute, isCoolifyTemplate } from "./coolify.ts";
import { headerOf, templateNameOf } from "./header.ts";

export interface MainDomain {
  /** The variable as the file declares it, such as SERVICE_URL_APP_3000. */
  readonly variable: string;
  /** All names of that domain, such as SERVICE_FQDN_APP. */
  readonly names: readonly string[];
  readonly port: number | undefined;
}

/** The app's main domain. Only the variables of a `MainDomain` depend on it. */
export interface DomainChoice {
  readonly host?: string | undefined;
  readonly tls?: TlsMode | undefined;
}

/** An entry of `environment` that routes all paths of a domain. */
const declaration =
  /(?:^[ \t-]{1,40}|[[,] ?)["']?(SERVICE_(?:FQDN|URL)_([\w-]{1,100}?)(?:_([1-9]\d{1,4}))?)(?:=\/|:(?: \/)?)?["']?[ \t]*(?:[#,\]]|$)/m;

/** Returns undefined if the file is not from a template, or declares no domain. */
export function mainDomainOf(text: string): MainDomain | undefined {
  const [, variable, id, ownPort] = (templateNameOf(text) && declaration.exec(text.replace(/^[ \t]*#.*/gm, ""))) || [];
  if (variable === undefined) return undefined;
  return mainDomainFor(variable, id, ownPort, Number(ownPort ?? headerOf(text).get("port")));
}

/**
 * For a file that is not from a template, returns the first domain that `host` can stand for. Unlike a template's, it
 * is generated if there is no `host`, and a value that it has got stays. `services` is not interpolated.
 */
export function declaredDomainOf(text: string, services: unknown, host: string | undefined): MainDomain | undefined {
  if (templateNameOf(text) !== undefined || !isRecord(services)) return undefined;
  const wanted = parseDomainText(host ?? "");
  const isCoolify = isCoolifyTemplate(text);
  for (const [service, spec] of Object.entries(services))
    for (const [name, value] of environmentEntries(fieldOf(spec, "environment"))) {
      const route = declaredRoute(service, name, value, isCoolify);
      if (route === undefined || route.path.length > 1 || (wanted.service ?? service) !== service) continue;
      const ownPort = route.port?.toString();
      if (wanted.port !== undefined && ownPort !== undefined && wanted.port !== ownPort) continue;
      const id = name.replace(/^SERVICE_[A-Z]+_/, "").slice(0, ownPort === undefined ? undefined : -ownPort.length - 1);
      return mainDomainFor(name, id, ownPort, Number(ownPort));
    }
  return undefined;
}

function environmentEntries(environment: unknown): (readonly [string, string | null])[] {
  if (isRecord(environment)) return Object.entries(environment).map(([name, to]) => [name, to === null ? to : `${to}`]);
  return (Array.isArray(environment) ? environment : []).map((entry) => {
    const [name = "", value = null] = String(entry).split("=");
    return [name, value];
  });
}

function mainDomainFor(
  variable: string,
  id: string | undefined,
  ownPort: string | undefined,
  port: number,
): MainDomain {
  const suffixes = ownPort === undefined ? [id] : [id, `${id}_${ownPort}`];
  const names = suffixes.flatMap((suffix) => [`SERVICE_URL_${suffix}`, `SERVICE_FQDN_${suffix}`]);
  return { variable, names, port: Number.isInteger(port) && port > 0 && port <= 65_535 ? port : undefined };
}

/** Returns the variables that `host` gives a value, unless the owner has set one of them. */
export function mainDomainVariables(
  main: MainDomain | undefined,
  { host, tls }: DomainChoice,
  given: Readonly<Record<string, string>>,
): Record<string, string> {
  if (main === undefined || !host || main.names.some((name) => given[name])) return {};
  const hostname = parseDomainText(host).host;
  return Object.fromEntries(
    main.names.map((name) => [name, name.startsWith("SERVICE_URL_") ? urlOfHost(hostname, tls) : hostname]),
  );
}

/** Returns the service and the port of a main domain that names neither. */
export function mainDomainBackend(main: MainDomain | undefined, services: Readonly<Record<string, YamlMapping>>) {
  const declares = ({ environment }: YamlMapping) =>
    isRecord(environment) && (environment[main?.variable ?? ""] === null || environment[main?.variable ?? ""] === "/");
  const service = Object.entries(services).find(([, one]) => declares(one))?.[0];
  return service === undefined ? undefined : { service, port: main?.port };
}
