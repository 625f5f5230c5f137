/** Chooses the container port for a route that names none, whether it comes from `--host` or from labels. */

import { mayServeHttp } from "../../../wherry_api/deploy/image_ports.ts";
import type { Message } from "../../../wherry_api/deploy/wording.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import type { ConversionContext } from "../service/context.ts";
import type { RoutePort } from "../service/deployed_route.ts";
import { isLoopback } from "../service/ports.ts";

const commonHttpPorts = [80, 8080, 3000, 8000, 5000];
const sshPort = 22;

export const likelyHttpPort = (ports: readonly number[]): number | undefined =>
  commonHttpPorts.find((port) => ports.includes(port)) ?? ports.find(mayServeHttp);

export function declaredTcpPorts({ ports = [], expose = [] }: ServiceSpec): number[] {
  const published = ports.filter(({ protocol }) => protocol === "tcp").map(({ target }) => target);
  const exposed = expose.filter((text) => !text.endsWith("/udp")).map((text) => Number.parseInt(text, 10));
  return [...new Set([...published, ...exposed])];
}

/**
 * The port is guessed once. A deployed route moves only if the service has dropped its port and gained another, because
 * a service that merely stops publishing a port still listens on it. Returns undefined if there is nothing to go by, so
 * that the node takes the port from the image. `howToChoose` completes the note "To choose another, ...".
 */
export function chooseRoutePort(
  { note }: Pick<ConversionContext, "note">,
  {
    service,
    spec,
    imagePorts = [],
  }: { service: string; spec: ServiceSpec; imagePorts?: readonly number[] | undefined },
  deployed: RoutePort | undefined,
  howToChoose: Message,
): number | undefined {
  const declared = declaredTcpPorts(spec);
  // A port that is published only on loopback is often a debugger's.
  const preferred = declaredTcpPorts({ ...spec, ports: spec.ports?.filter((one) => !isLoopback(one)) });
  const candidates = [preferred, declared, imagePorts].find((ports) => ports.some(mayServeHttp)) ?? [];
  const choose = () => {
    if (deployed === undefined || deployed.port === sshPort) return likelyHttpPort(candidates);
    const { port, knownPorts } = deployed;
    if (port === undefined || declared.includes(port)) return port;
    if (imagePorts.includes(port) && !preferred.some(mayServeHttp)) return port;
    return likelyHttpPort(candidates.filter((one) => !knownPorts.includes(one))) ?? port;
  };
  const port = choose();
  const others = (declared.length > 0 ? declared : imagePorts).filter((one) => one !== port && mayServeHttp(one));
  if (others.length > 0)
    note`ChosenPort: the domain of ${service} uses ${port === undefined ? "the port that the image exposes" : `port ${port}`}, not ${others.join(" or ")}. To choose another, ${howToChoose}`;
  return port;
}
