/** Creates a single-service Compose project for a directory that has a Dockerfile but no Compose file. */
import { posix } from "node:path";
import { ComposeError } from "./compose_error.ts";
import type { BuiltImages, EarlierChoices } from "./context.ts";
import type { DomainOptions } from "./domain.ts";
import { normalisedProjectName } from "./namespace.ts";
import type { Project, Source } from "./project.ts";
import { likelyHttpPort } from "./route_port.ts";

export interface DockerfileApp extends DomainOptions {
  readonly name: string;
  readonly dockerfile: Source;
  /** The absolute path that `buildContext` and the sources of `volumes` are relative to. */
  readonly root: string;
  /** The container's environment. */
  readonly variables?: Values | undefined;
  readonly buildArgs?: Values | undefined;
  /** Default: the Dockerfile's directory. */
  readonly buildContext?: string | undefined;
  readonly target?: string | undefined;
  /** "SOURCE", "SOURCE:MODE" or "", by the path in the container. */
  readonly volumes?: Values | undefined;
  readonly setsPortVariable?: boolean | undefined;
  readonly images?: BuiltImages | undefined;
  readonly earlier?: EarlierChoices | undefined;
  /** Whether there is a .env file beside the Dockerfile. */
  readonly hasEnvFile?: boolean | undefined;
}

type Values = Readonly<Record<string, string>>;

/**
 * Returns the app as a Compose project. If the image declares a VOLUME path, the node persists that path automatically,
 * as it does for every Compose service.
 */
export function dockerfileProject(app: DockerfileApp): Project {
  const name = normalisedProjectName(app.name);
  if (name === "") throw new ComposeError("the app has no name with a letter or digit: give it one");
  const { root, variables = {}, buildArgs, buildContext, target } = app;
  const directory = posix.dirname(app.dockerfile.path);
  const context = buildContext ? posix.resolve(root, buildContext) : directory;
  const ports = candidatePorts(app);
  const deployedPorts = ports.filter((one) => app.earlier?.routes.some((route) => route.port === one));
  const port = likelyHttpPort(deployedPorts) ?? likelyHttpPort(ports) ?? ports[0];
  const mounts = Object.entries(app.volumes ?? {}).map(([path, text]) => mountOf(root, path, text));
  const web = {
    build: {
      context,
      dockerfile: posix.relative(context, app.dockerfile.path),
      ...(buildArgs && { args: buildArgs }),
      ...(target && { target }),
    },
    restart: "unless-stopped",
    expose: port === undefined ? [] : [port],
    // In Compose, a null value means "take the value from the project's environment", which is set to `variables`
    // below. Values from that environment are stored in a Secret.
    environment: {
      ...(port !== undefined && needsPortVariable(app) && { PORT: `${port}` }),
      ...Object.fromEntries(Object.keys(variables).map((variable) => [variable, null])),
    },
    ...(mounts.length > 0 && { volumes: mounts }),
  };
  const unsetArgs = namesAfter("ARG", app.dockerfile).filter((one) => one in variables && !(one in (buildArgs ?? {})));
  const notes = [
    ports.length > 1 && `the image exposes ${ports.join(", ")}. The app uses ${port}; choose another with --port`,
    !app.host && "the app has no domain, so it is reachable only inside the cluster. Add one with --host",
    app.hasEnvFile === true &&
      Object.keys(variables).length === 0 &&
      ".env is not read without a Compose file. Give the app its variables, for example with --env-file .env",
    unsetArgs.length > 0 &&
      `variables do not reach the build. To set ARG ${unsetArgs.join(", ")} too, use --build-arg ${unsetArgs[0]}=VALUE`,
  ].filter((note) => note !== false);
  const sourcesOf = (type: string) => mounts.flatMap((one) => (one.type === type ? (one.source ?? []) : []));
  return {
    ...{ name, directory, dockerfile: app.dockerfile, services: { web }, environment: variables, notes },
    ...{ configs: {}, secrets: {}, networks: {}, otherKeys: [] },
    volumes: Object.fromEntries(sourcesOf("volume").map((volume) => [volume, {}])),
    relativePaths: new Set(sourcesOf("bind").filter((path) => `${path}/`.startsWith(`${root}/`))),
  };
}

function mountOf(root: string, target: string, text: string) {
  const [source = "", mode] = text.split(":");
  const isPath = /^[./]/.test(source);
  return {
    type: isPath ? "bind" : "volume",
    ...(source && { source: isPath ? posix.resolve(root, source) : source }),
    target,
    ...(mode === "ro" && { read_only: true }),
  };
}

/** The names that the Dockerfile's ARG or ENV lines declare. */
function namesAfter(instruction: "ARG" | "ENV", { text }: Source): string[] {
  const lines = text.replaceAll(/\\\r?\n/g, " ").match(new RegExp(`^[ \\t]*${instruction}[ \\t].*`, "gim")) ?? [];
  const words = lines.flatMap((line) =>
    line
      .trim()
      .split(/\s+/)
      .slice(1)
      .filter((word, at) => at === 0 || word.includes("=")),
  );
  return [...new Set(words.map((word) => word.split("=")[0] ?? ""))];
}

/** A Dockerfile's own PORT is overridden only by --port, because it may be for a second process behind the first. */
const needsPortVariable = ({ setsPortVariable, port, dockerfile }: DockerfileApp) =>
  setsPortVariable === true && (port !== undefined || !namesAfter("ENV", dockerfile).includes("PORT"));

function candidatePorts(app: DockerfileApp): number[] {
  if (app.port !== undefined) return [app.port];
  const given = Number(app.setsPortVariable && app.variables?.PORT);
  return Number.isInteger(given) && given >= 1 && given <= 65_535 ? [given] : exposedPorts(app);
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
