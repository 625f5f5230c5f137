/** Creates a single-service Compose project for a directory that has a Dockerfile but no Compose file. */
import { posix } from "node:path";
import { ComposeError } from "./compose_error.ts";
import type { BuiltImages } from "./context.ts";
import type { DomainOptions } from "./domain.ts";
import { normalisedProjectName } from "./namespace.ts";
import type { Project, Source } from "./project.ts";
import { likelyHttpPort } from "./route_port.ts";

export interface DockerfileApp extends DomainOptions {
  readonly name: string;
  /** The Dockerfile's directory is the build context. */
  readonly dockerfile: Source;
  /** The container's environment. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  readonly images?: BuiltImages | undefined;
  /** Whether there is a .env file beside the Dockerfile. */
  readonly hasEnvFile?: boolean | undefined;
}

/**
 * Returns the app as a Compose project. The project needs no volumes: if the image declares a VOLUME path, the node
 * persists that path automatically, as it does for every Compose service.
 */
export function dockerfileProject(app: DockerfileApp): Project {
  const name = normalisedProjectName(app.name);
  if (name === "") throw new ComposeError("the app has no name with a letter or digit: give it one");
  const { dir: directory, base: dockerfile } = posix.parse(app.dockerfile.path);
  const { variables = {} } = app;
  const ports = app.port === undefined ? exposedPorts(app) : [app.port];
  const port = likelyHttpPort(ports) ?? ports[0];
  const web = {
    build: { context: directory, dockerfile },
    restart: "unless-stopped",
    expose: port === undefined ? [] : [port],
    // In Compose, a null value means "take the value from the project's environment", which is set to `variables`
    // below. Values from that environment are stored in a Secret.
    environment: Object.fromEntries(Object.keys(variables).map((variable) => [variable, null])),
  };
  const notes = [
    ports.length > 1 && `the image exposes ${ports.join(", ")}. The app uses ${port}; choose another with --port`,
    !app.host && "the app has no domain, so it is reachable only inside the cluster. Add one with --host",
    app.hasEnvFile === true &&
      Object.keys(variables).length === 0 &&
      ".env is not read without a Compose file. Give the app its variables, for example with --env-file .env",
  ].filter((note) => note !== false);
  const emptySections = { volumes: {}, configs: {}, secrets: {}, networks: {}, otherKeys: [] };
  return {
    ...emptySections,
    name,
    directory,
    dockerfile: app.dockerfile,
    services: { web },
    environment: variables,
    notes,
  };
}

/**
 * Returns the TCP ports that the app may listen on. Prefers the ports in the Dockerfile's own EXPOSE lines, because the
 * app may not use ports inherited from the base image. Falls back to all ports of the built image. If the image is not
 * built yet, only the Dockerfile is read.
 */
function exposedPorts({ dockerfile, images }: DockerfileApp): number[] {
  const dockerfilePorts = (dockerfile.text.match(/^[ \t]*EXPOSE[ \t].*/gim) ?? [])
    .flatMap((line) => line.split(/\s+/))
    .flatMap((word) => (/^\d{1,5}(\/tcp)?$/i.test(word) ? Number.parseInt(word, 10) : []));
  const imagePorts = images?.web?.ports?.flatMap(({ port, protocol }) => (protocol === "TCP" ? port : []));
  if (imagePorts === undefined) return [...new Set(dockerfilePorts)];
  const portsInBoth = imagePorts.filter((port) => dockerfilePorts.includes(port));
  return portsInBoth.length > 0 ? portsInBoth : imagePorts;
}
