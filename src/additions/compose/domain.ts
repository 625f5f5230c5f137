/**
 * Chooses the service and port that receive a domain's traffic. This applies to domains that are set outside the
 * Compose file, for example with `--host`.
 */
import { mayServeHttp } from "../../wherry_api/deploy/image_ports.ts";
import type { TlsMode } from "../../wherry_api/networking/tls_annotation.ts";
import { ComposeError } from "./compose_error.ts";
import type { ConversionContext, Domain } from "./context.ts";
import { mainServiceOf } from "./pod_groups.ts";
import { chooseRoutePort, declaredTcpPorts } from "./route_port.ts";
import { isHostname } from "./routes.ts";
import { isRunToCompletionDependency, type ServiceSpec } from "./service_spec.ts";

export interface DomainOptions {
  /** "HOSTNAME", or "SERVICE=HOSTNAME" to choose the service. */
  readonly host?: string | undefined;
  /** The container port that serves HTTP (default: from the service's ports, or else from its image's EXPOSE). */
  readonly port?: number | undefined;
  /** The issuer of the certificate (default: "auto"). */
  readonly tls?: TlsMode | undefined;
}

type DomainContext = Pick<ConversionContext, "specs" | "builtImages" | "objectNames" | "earlier" | "note">;

export function resolveDomain(
  context: DomainContext,
  { host: hostOption, port, tls }: DomainOptions,
): Domain | undefined {
  if (!hostOption) {
    if (port !== undefined) throw new ComposeError(`the port ${port} applies only to a domain: add one with --host`);
    if (tls !== undefined)
      throw new ComposeError(`the TLS mode "${tls}" applies only to a domain: add one with --host`);
    return undefined;
  }
  const separator = hostOption.indexOf("=");
  const host = hostOption.slice(separator + 1).toLowerCase();
  if (!isHostname(host))
    throw new ComposeError(`the domain ${JSON.stringify(host)} is not a hostname: use a name such as shop.example.com`);
  const service = separator < 0 ? guessHttpService(context.specs, host) : hostOption.slice(0, separator);
  const spec = context.specs.get(service);
  if (spec === undefined)
    throw new ComposeError(
      `the domain ${host} is for the service ${JSON.stringify(service)}, which the project does not have. Use --host SERVICE=${host} with one of: ${[...context.specs.keys()].join(", ")}`,
    );
  return { service, host, tls: tls ?? "auto", port: port ?? defaultPort(context, service, spec, host) };
}

/**
 * Guesses which service serves HTTP. Used if `--host` does not name a service. Throws if there are several candidates,
 * because a wrong guess could publish an admin tool or bypass the project's own proxy.
 */
function guessHttpService(specs: DomainContext["specs"], host: string): string {
  const databasePorts = [3306, 5432, 6379, 27017];
  const mayServeHttp = (spec: ServiceSpec) => {
    const ports = declaredTcpPorts(spec);
    // A built service may declare its port only in its Dockerfile.
    return ports.length === 0 ? spec.build !== undefined : ports.some((port) => !databasePorts.includes(port));
  };
  const longRunningServices = [...specs].filter(([service]) => !isRunToCompletionDependency(specs, service));
  const httpServices = longRunningServices.flatMap(([service, spec]) => (mayServeHttp(spec) ? service : []));
  const candidates = httpServices.length > 0 ? httpServices : longRunningServices.map(([service]) => service);
  const [first] = candidates;
  if (first !== undefined && candidates.length === 1) return first;
  throw new ComposeError(
    `the domain ${host} could be for any of the services ${candidates.join(", ")}. Name one before the domain, as in ${first}=${host}`,
  );
}

function defaultPort(context: DomainContext, service: string, spec: ServiceSpec, host: string): number | undefined {
  const { specs, builtImages, objectNames, earlier } = context;
  const imagePorts = builtImages.get(service)?.ports?.flatMap(({ port, protocol }) => (protocol === "TCP" ? port : []));
  const routes = earlier.routes.filter(({ workload }) => workload === objectNames.get(mainServiceOf(specs, service)));
  const deployed = routes.find(({ route }) => route === `${host}/`) ?? routes.find(({ isDomain }) => isDomain);
  const port = chooseRoutePort(context, { service, spec, imagePorts }, deployed, "use --port");
  if (port !== undefined || imagePorts === undefined || imagePorts.some(mayServeHttp)) return port;
  throw new ComposeError(
    `the domain needs a port, but the image of ${service} exposes ${imagePorts.length === 0 ? "none" : `only ${imagePorts.join(", ")}`}. Add EXPOSE to the Dockerfile, or use --port`,
  );
}
