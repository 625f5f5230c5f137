/**
 * Chooses the service and port that receive a domain's traffic. This applies to domains that are set outside the
 * Compose file, for example with `--host`.
 */
import type { TlsMode } from "../wherry_api/networking/tls_annotation.ts";
import { ComposeError } from "./compose_error.ts";
import type { ConversionContext, Domain } from "./context.ts";
import { isLoopback } from "./ports.ts";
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

type DomainContext = Pick<ConversionContext, "specs" | "builtImages" | "note">;

const commonHttpPorts = [80, 8080, 3000, 8000, 5000];

/** Returns the port that most likely serves HTTP. */
export const likelyHttpPort = (ports: readonly number[]): number | undefined =>
  commonHttpPorts.find((port) => ports.includes(port)) ?? ports[0];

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
  return { service, host, tls: tls ?? "auto", port: port ?? defaultPort(context, service, spec) };
}

function declaredTcpPorts({ ports = [], expose = [] }: ServiceSpec): number[] {
  const published = ports.filter(({ protocol }) => protocol === "tcp").map(({ target }) => target);
  const exposed = expose.filter((text) => !text.endsWith("/udp")).map((text) => Number.parseInt(text, 10));
  return [...new Set([...published, ...exposed])];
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

/**
 * Chooses the domain's port from the ports that the service declares, or else from the ports that its image exposes.
 * Returns undefined if the service declares no ports and the image's ports are not known yet. In that case, the node
 * that runs the pod reports the image's ports later.
 */
function defaultPort({ builtImages, note }: DomainContext, service: string, spec: ServiceSpec): number | undefined {
  const declared = declaredTcpPorts(spec);
  const imagePorts = builtImages.get(service)?.ports?.flatMap(({ port, protocol }) => (protocol === "TCP" ? port : []));
  const ports = declared.length > 0 ? declared : imagePorts;
  if (ports === undefined) return undefined;
  // A port that is published only on loopback, such as a debugger's, is the last choice.
  const nonLoopbackPorts = declaredTcpPorts({ ...spec, ports: spec.ports?.filter((one) => !isLoopback(one)) });
  const port = likelyHttpPort(nonLoopbackPorts) ?? likelyHttpPort(ports);
  if (port === undefined)
    throw new ComposeError(
      `the domain needs a port, but the image of ${service} exposes none. Add EXPOSE to the Dockerfile, or use --port`,
    );
  if (ports.length > 1)
    note(`${service} has the ports ${ports.join(", ")}. The domain uses ${port}; choose another with --port`);
  return port;
}
