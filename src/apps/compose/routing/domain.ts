/**
 * Chooses the service and port that receive a domain's traffic. This applies to domains that are set outside the
 * Compose file, for example with `--host`.
 */

import { lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import { mayServeHttp } from "../../../wherry_api/deploy/image_ports.ts";
import { either, type Message, worded } from "../../../wherry_api/deploy/wording.ts";
import { addressInHost, isRelayName } from "../../../wherry_api/networking/apps_domain.ts";
import type { TlsMode } from "../../../wherry_api/networking/tls_annotation.ts";
import { isHostname } from "../labels/route.ts";
import { mainDomainBackend } from "../project/main_domain.ts";
import { isRunToCompletionDependency, type ServiceSpec } from "../project/service_spec.ts";
import type { ConversionContext, Domain } from "../service/context.ts";
import { mainServiceOf } from "../service/pod_groups.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import { domainTexts, parseDomainText } from "../syntax/domain_text.ts";
import { chooseRoutePort, declaredTcpPorts } from "./route_port.ts";

export interface DomainOptions {
  /** The main domain, as `parseDomainText` reads it. */
  readonly host?: string | undefined;
  /** The container port of the main domain (default: from the service's ports, or else from its image's EXPOSE). */
  readonly port?: number | undefined;
  /** The other domains, as "SERVICE:PORT" by hostname. One without a service follows the main domain. */
  readonly domains?: Readonly<Record<string, string>> | undefined;
  /** The issuer of the certificates (default: "auto", and no certificate under an address domain). */
  readonly tls?: TlsMode | undefined;
}

type DomainContext = Pick<ConversionContext, "project" | "specs" | "builtImages" | "objectNames" | "earlier" | "note">;

/** Returns the domains, the main one first. */
export function resolveDomains(context: DomainContext, options: DomainOptions): Domain[] {
  const domains: Domain[] = [];
  const ofTemplate = mainDomainBackend(context.project.mainDomain, context.project.services);
  for (const text of domainTexts(options)) {
    const { host, service: namedService, port: portText } = parseDomainText(text);
    if (!isHostname(host))
      throw new ComposeError(
        `the domain ${JSON.stringify(host)} is not a hostname: use a name such as shop.example.com`,
      );
    if (domains.some((one) => one.host === host))
      throw new ComposeError(`the domain ${host} is given twice: remove one`);
    if (portText !== undefined && !(/^[1-9]\d*$/.test(portText) && Number(portText) <= 65_535))
      throw new ComposeError(`the port ${JSON.stringify(portText)} of ${host} is not a number from 1 to 65535`);
    const [main] = domains;
    const service = namedService ?? main?.service ?? ofTemplate?.service ?? guessHttpService(context.specs, host);
    const spec = context.specs.get(service);
    if (spec === undefined)
      throw new ComposeError(
        worded`the domain ${host} is for the service ${JSON.stringify(service)}, which the project does not have. ${either(`Use --host SERVICE=${host} with`, "Choose")} one of: ${[...context.specs.keys()].join(", ")}`,
      );
    const choosePort = () => {
      if (portText !== undefined) return Number(portText);
      if (main === undefined && options.port !== undefined) return options.port;
      if (main?.service === service) return main.port;
      if (ofTemplate?.service === service && ofTemplate.port !== undefined) return ofTemplate.port;
      return defaultPort(
        context,
        service,
        spec,
        host,
        either(main ? `use --host ${service}:PORT=${host}` : "use --port", "enter the domain's port"),
      );
    };
    const tls = options.tls ?? (addressInHost(host) === undefined || isRelayName(host) ? "auto" : undefined);
    domains.push({ service, host, tls, port: choosePort() });
  }
  return domains;
}

/**
 * Guesses which service serves HTTP. Used if `--host` does not name a service. Throws if there are several candidates,
 * because a wrong guess could publish an admin tool or bypass the project's own proxy.
 */
function guessHttpService(specs: DomainContext["specs"], host: string): string {
  const databasePorts = [3306, 33060, 5432, 6432, 6379, 26379, 11211, 27017];
  const mayServeHttp = (spec: ServiceSpec) => {
    if (spec.build === undefined && lookUpImage(spec.image).engine !== undefined) return false;
    const ports = declaredTcpPorts(spec);
    // A built service may declare its port only in its Dockerfile.
    return ports.length === 0 ? spec.build !== undefined : ports.some((port) => !databasePorts.includes(port));
  };
  const longRunning = [...specs].filter(([service]) => !isRunToCompletionDependency(specs, service));
  const likeliestFirst = [
    longRunning.filter(([, spec]) => mayServeHttp(spec)),
    longRunning.filter(([, spec]) => lookUpImage(spec.image).engine === undefined),
  ];
  const candidates = (likeliestFirst.find((group) => group.length > 0) ?? longRunning).map(([service]) => service);
  const [first] = candidates;
  if (first !== undefined && candidates.length === 1) return first;
  throw new ComposeError(
    `the domain ${host} could be for any of the services ${candidates.join(", ")}. Name one before the domain, as in ${first}=${host}`,
  );
}

function defaultPort(
  context: DomainContext,
  service: string,
  spec: ServiceSpec,
  host: string,
  howToChoose: Message,
): number | undefined {
  const { specs, builtImages, objectNames, earlier } = context;
  const imagePorts = builtImages.get(service)?.ports?.flatMap(({ port, protocol }) => (protocol === "TCP" ? port : []));
  const routes = earlier.routes.filter(({ workload }) => workload === objectNames.get(mainServiceOf(specs, service)));
  const deployed = routes.find(({ route }) => route === `${host}/`) ?? routes.find(({ isDomain }) => isDomain);
  const port = chooseRoutePort(context, { service, spec, imagePorts }, deployed, howToChoose);
  if (port !== undefined || imagePorts === undefined || imagePorts.some(mayServeHttp)) return port;
  throw new ComposeError(
    worded`the domain needs a port, but the image of ${service} exposes ${imagePorts.length === 0 ? "none" : `only ${imagePorts.join(", ")}`}. Add EXPOSE to the Dockerfile, or ${howToChoose}`,
  );
}
