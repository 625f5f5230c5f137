/** Writes the Compose file that a Dockerfile and its settings stand for, and reads it as any other. */

import { posix } from "node:path";
import { releaseCommandAnnotation, releaseTimeoutAnnotation } from "../../wherry_api/deploy/compose_label.ts";
import { imageOfDockerfile } from "../../wherry_api/deploy/image_app.ts";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import { either, settingName, worded } from "../../wherry_api/deploy/wording.ts";
import { schedulesKey } from "./pods/schedules.ts";
import { normalisedProjectName } from "./project/namespace.ts";
import { type Project, readProject, type Source } from "./project/project.ts";
import type { DomainOptions } from "./routing/domain.ts";
import { likelyHttpPort } from "./routing/route_port.ts";
import type { BuiltImages, EarlierChoices } from "./service/context.ts";
import { databaseService, databasesOf, databaseVolume, passwordVariables } from "./source_code/databases.ts";
import { developmentServerNote, isDevelopmentServer } from "./source_code/development_server.ts";
import { appliesTo, frameworkNotes, keyVariables, providedVariables } from "./source_code/frameworks.ts";
import {
  defaultsOf,
  frameworkOf,
  hasGeneratedHeading,
  isGeneratedPath,
  isPublicVariable,
  recipesOf,
  startCommandComment,
} from "./source_code/generated_dockerfile.ts";
import { hasApacheProgram, withApache } from "./source_code/php_server.ts";
import { parseProcfile, processArguments } from "./source_code/procfile.ts";
import { runtimeVariables } from "./source_code/runtime_limits.ts";
import { parseCommand } from "./syntax/command_line.ts";
import { ComposeError } from "./syntax/compose_error.ts";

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
  /** The version, or "" for none, by the database's name. */
  readonly databases?: Values | undefined;
  readonly releaseCommand?: string | undefined;
  readonly releaseTimeout?: string | undefined;
  /** The number of replicas, by service. */
  readonly scale?: Values | undefined;
  /** "stop-first" or "start-first", by service or by "*". */
  readonly updateOrder?: Values | undefined;
  /** The limits, by service or by "*". */
  readonly memory?: Values | undefined;
  readonly cpus?: Values | undefined;
  /** Lines of a crontab, by name. */
  readonly schedules?: Values | undefined;
  readonly setsPortVariable?: boolean | undefined;
  readonly images?: BuiltImages | undefined;
  readonly earlier?: EarlierChoices | undefined;
  /** Whether there is a .env file beside the Dockerfile. */
  readonly hasEnvFile?: boolean | undefined;
  /** Whether Laravel's artisan is beside the Dockerfile. */
  readonly hasArtisan?: boolean | undefined;
  readonly startCommand?: string | undefined;
  /** Whether to use the Procfile although the Dockerfile is the owner's. */
  readonly procfile?: boolean | undefined;
  /** Set if there is a Procfile beside the Dockerfile. */
  readonly procfileText?: string | undefined;
  /** What the caller has noticed about the source code. */
  readonly notes?: readonly Note[] | undefined;
}

type Values = Readonly<Record<string, string>>;

export const releaseService = "release";

export const usesProcfile = (dockerfilePath: string, { procfile }: Pick<DockerfileApp, "procfile">): boolean =>
  procfile === true || isGeneratedPath(dockerfilePath);

/**
 * Returns the app as a Compose project. If the image declares a VOLUME path, the node persists that path automatically,
 * as it does for every Compose service.
 */
export async function dockerfileProject(app: DockerfileApp): Promise<Project> {
  const { dockerfile, variables = {} } = app;
  const file = dockerfileComposeFile(app);
  const source = { path: posix.join(dockerfile.path, "../compose.yaml"), text: JSON.stringify(file) };
  const project = await readProject([source], {
    environment: { ...variables, COMPOSE_PROJECT_NAME: file.name },
    profiles: [],
    envFiles: [],
    files: { readText: async () => undefined },
  });
  return { ...project, dockerfile, environment: variables, isCoolify: false, notes: notesOn(app) };
}

/** Returns the content of a Compose file beside the Dockerfile. It names the variables without their values. */
export function dockerfileComposeFile(app: DockerfileApp) {
  const name = normalisedProjectName(app.name);
  if (name === "") throw new ComposeError("the app has no name with a letter or digit: give it one");
  const { root, buildContext, target, schedules } = app;
  const processes = processesOf(app);
  const defaults = defaultsOf(app.dockerfile.text);
  const releaseCommand = app.releaseCommand ?? processes.get(releaseService) ?? defaults.releaseCommand;
  const buildArgs = buildArgsOf(app);
  const context = buildContext ? posix.resolve(root, buildContext) : posix.dirname(app.dockerfile.path);
  const image = imageOfDockerfile(app.dockerfile.text);
  if (image !== undefined) checkImageSettings(app);
  const port = portOf(app);
  const databases = databasesOf(app.databases);
  const mounts = Object.entries({ ...defaults.volumes, ...app.volumes }).map(([path, text]) =>
    mountOf(app, path, text),
  );
  const hidesCode = mounts.some(({ type, target }) => type === "volume" && posix.resolve(target) === "/app");
  if (hidesCode && isGeneratedPath(app.dockerfile.path))
    throw new ComposeError(
      worded`a volume at /app would hide the code of every later release. Keep the data in a directory of its own${either(", as with --volume data:/data", ", such as /data")}`,
    );
  const volumes = mounts.length > 0 && { volumes: escaped(mounts) };
  const added = databases.map(([service, database, key]) => {
    const earlier = { image: app.earlier?.databaseImages?.[service], distribution: app.earlier?.postgresDistribution };
    return [service, databaseService(key, database, app.databases?.[key] ?? "", earlier)] as const;
  });
  const tagOf = (service: string) => new Map(added).get(service)?.image.replace(/.*:(pg)?/, "") ?? "";
  const environment = environmentOf(app, port, providedVariables(app, tagOf));
  const environmentFor = (service: string) => ({ ...environment, ...runtimeVariables(app, service) });
  const healthy = Object.fromEntries(databases.map(([service]) => [service, { condition: "service_healthy" }]));
  const afterDatabases = databases.length > 0 && { depends_on: healthy };
  const build = escaped({
    context: pathInFile(app, context),
    ...(isGeneratedPath(app.dockerfile.path)
      ? { dockerfile_inline: app.dockerfile.text }
      : { dockerfile: posix.relative(context, app.dockerfile.path) }),
    ...(buildArgs && { args: buildArgs }),
    ...(target && { target }),
  });
  const afterRelease = releaseCommand && {
    depends_on: { ...healthy, [releaseService]: { condition: "service_completed_successfully" } },
  };
  // The printed file can be deployed under another name.
  const sameImage = image ?? "$COMPOSE_PROJECT_NAME-web";
  // Only `volumes_from` can share a volume without a name.
  const sameVolumes = mounts.every(({ source }) => source) ? volumes : { volumes_from: ["web"] };
  const web = {
    ...(image === undefined ? { build } : { image }),
    ...runSettings(app, "web", webCommandOf(app, processes)),
    expose: port === undefined ? [] : [port],
    environment: environmentFor("web"),
    ...volumes,
    ...afterDatabases,
    ...afterRelease,
    ...(schedules && { [schedulesKey]: escaped(schedules) }),
  };
  const release = releaseCommand && {
    image: sameImage,
    entrypoint: escaped(parseCommand(releaseCommand)),
    restart: "no",
    labels: {
      [releaseCommandAnnotation]: "true",
      ...(app.releaseTimeout && { [releaseTimeoutAnnotation]: app.releaseTimeout }),
    },
    environment: environmentFor(releaseService),
    ...afterDatabases,
    ...sameVolumes,
  };
  const workers = [...processes]
    .filter(([service]) => service !== "web" && service !== releaseService)
    .map(([service, command]) => [
      service,
      {
        image: sameImage,
        ...runSettings(app, service, command),
        environment: environmentFor(service),
        ...sameVolumes,
        ...afterDatabases,
        ...afterRelease,
      },
    ]);
  const volumeNames = [
    ...mounts.flatMap(({ type, source }) => (type === "volume" && source ? source : [])),
    ...databases.map(([service]) => databaseVolume(service)),
  ];
  return {
    name,
    services: { web, ...(release && { [releaseService]: release }), ...Object.fromEntries([...workers, ...added]) },
    ...(volumeNames.length > 0 && { volumes: Object.fromEntries(volumeNames.map((volume) => [volume, {}])) }),
  };
}

function processesOf(app: DockerfileApp): Map<string, string> {
  if (app.procfile && app.procfileText === undefined)
    throw new ComposeError(
      "there is no Procfile beside the Dockerfile, or none was saved. Deploy a directory with one, or add --no-procfile",
    );
  const processes = parseProcfile((usesProcfile(app.dockerfile.path, app) && app.procfileText) || "");
  const taken = databasesOf(app.databases).find(([service]) => processes.has(service))?.[0];
  if (taken !== undefined)
    throw new ComposeError(worded`the Procfile and ${settingName("--with")} both define ${taken}. Rename the line`);
  return processes;
}

/** Returns undefined if the image's CMD is the command. A generated one already has the Procfile's and the flag's. */
function webCommandOf({ dockerfile, startCommand }: DockerfileApp, processes: ReadonlyMap<string, string>) {
  if (!isGeneratedPath(dockerfile.path)) {
    const given = startCommand ?? processes.get("web");
    if (given === undefined || !hasApacheProgram(dockerfile.text)) return given;
    return given === "apache2-foreground" ? undefined : withApache(given).command;
  }
  const builtIn = dockerfile.text.split("\n").find((line) => line.startsWith(startCommandComment));
  if (startCommand === undefined && builtIn !== undefined)
    throw new ComposeError(
      "the start command can be detected only from the source code. Run wherry deploy in the app's directory",
    );
  return builtIn === startCommandComment + JSON.stringify(startCommand) ? undefined : startCommand;
}

function runSettings(app: DockerfileApp, service: string, command: string | undefined) {
  const order = app.updateOrder?.[service] ?? (service === "web" ? app.updateOrder?.["*"] : undefined);
  const deploy = {
    ...(app.scale?.[service] && { replicas: Number(app.scale[service]) }),
    ...(order && { update_config: { order } }),
  };
  return {
    restart: "unless-stopped",
    ...(command !== undefined && { command: escaped(processArguments(command)) }),
    // As the first process, Node.js and Python would ignore SIGTERM.
    ...(hasGeneratedHeading(app.dockerfile.text) && { init: true }),
    ...(Object.keys(deploy).length > 0 && { deploy }),
  };
}

/** A generated Dockerfile also gets the variables that it declares, and those of front ends. Null takes their value. */
function buildArgsOf({ dockerfile, buildArgs, variables = {} }: DockerfileApp) {
  if (!hasGeneratedHeading(dockerfile.text)) return buildArgs;
  const declared = namesAfter("ARG", dockerfile);
  const isPassed = (name: string) =>
    declared.includes(name) || (isPublicVariable(name) && recipesOf(dockerfile.text).includes("node"));
  return {
    ...Object.fromEntries(
      Object.keys(variables)
        .filter(isPassed)
        .map((name) => [name, null]),
    ),
    ...buildArgs,
  };
}

/** Throws ComposeError for a setting that needs a build or a directory. */
function checkImageSettings({ buildArgs = {}, buildContext, target, volumes = {} }: DockerfileApp): void {
  const flag =
    Object.keys(buildArgs).length > 0 ? "--build-arg" : buildContext ? "--build-context" : target && "--target";
  if (flag)
    throw new ComposeError(`${flag} has no effect, because the app runs an image and builds nothing: remove it`);
  for (const [path, source] of Object.entries(volumes))
    if (source.startsWith("."))
      throw new ComposeError(
        worded`${path} cannot be mounted from ${source}, because an app that runs an image has no directory. Use ${either(`--volume NAME:${path}`, "a named volume")}, or an absolute path on the server`,
      );
}

const isGeneratedVariable = (name: string) => passwordVariables.includes(name) || keyVariables.includes(name);

function environmentOf(app: DockerfileApp, port: number | undefined, provided: Values) {
  const { variables = {} } = app;
  const usesGenerated = Object.keys(provided).length > 0 || frameworkOf(app.dockerfile.text).name !== undefined;
  // The generated values arrive among the variables, but the app needs only what is made of them. An empty variable,
  // as in a stock .env, is one to fill in.
  const names = Object.keys(variables).filter(
    (one) => !(usesGenerated && isGeneratedVariable(one)) && (variables[one] || !Object.hasOwn(provided, one)),
  );
  // A null value is taken from the project's variables, and stored in a Secret. In a file with a generated password,
  // some names without a value would declare a domain.
  const valueFor = (one: string) =>
    Object.keys(provided).length > 0 && /^SERVICE_(URL|FQDN)_\w+$/.test(one) ? `\${${one}}` : null;
  return {
    ...(port !== undefined && needsPortVariable(app) && { PORT: `${port}` }),
    ...provided,
    ...Object.fromEntries(names.map((one) => [one, valueFor(one)])),
  };
}

/** Protects the strings in `value` from Compose's interpolation. */
const escaped = (value: unknown): unknown =>
  JSON.parse(JSON.stringify(value), (_, one: unknown) => (typeof one === "string" ? one.split("$").join("$$") : one));

/** A path of the project is relative, because that identifies its data on every host. */
function pathInFile({ root, dockerfile }: DockerfileApp, path: string): string {
  if (!`${path}/`.startsWith(`${root}/`)) return path;
  const relative = posix.relative(posix.dirname(dockerfile.path), path);
  return /^\.\.(\/|$)/.test(relative) ? relative : `./${relative}`;
}

function mountOf(app: DockerfileApp, target: string, text: string) {
  const [source = "", mode] = text.split(":");
  const isPath = /^[./]/.test(source);
  return {
    type: isPath ? "bind" : "volume",
    ...(source && { source: isPath ? pathInFile(app, posix.resolve(app.root, source)) : source }),
    target,
    ...(mode === "ro" && { read_only: true }),
  };
}

function notesOn(app: DockerfileApp): Note[] {
  const { variables = {}, volumes = {} } = app;
  const buildArgs = buildArgsOf(app) ?? {};
  const ports = candidatePorts(app);
  const unsetArgs = namesAfter("ARG", app.dockerfile).filter((one) => one in variables && !(one in buildArgs));
  const [unshared] = app.images?.web?.volumes?.filter((path) => !(path in volumes)) ?? [];
  const viewVolume = Object.keys(volumes).find((path) => /\/storage(\/framework(\/views)?)?\/?$/.test(path));
  return [
    ...(app.notes ?? []).filter((note) => appliesTo(app, note)),
    ...frameworkNotes(app),
    app.procfileText !== undefined &&
      !usesProcfile(app.dockerfile.path, app) &&
      noteOf`UnusedProcfile: the Procfile is not used, because there is a Dockerfile. To run its lines as services, ${either("add --procfile", "turn on Procfile under Settings")}`,
    isDevelopmentServer(webCommandOf(app, processesOf(app)) ?? "") && developmentServerNote(),
    app.hasArtisan === true &&
      viewVolume !== undefined &&
      !(variables.VIEW_COMPILED_PATH || app.dockerfile.text.includes("VIEW_COMPILED_PATH")) &&
      noteOf`CompiledViewsInVolume: Laravel compiles views into the volume at ${viewVolume}, so a failed release can break the one that serves. Add -e VIEW_COMPILED_PATH=/tmp`,
    ports.length > 1 &&
      noteOf`ChosenPort: the image exposes ${ports.join(", ")}. The app uses ${portOf(app)}; choose another${either(" with --port", " in the field Port")}`,
    !app.host &&
      noteOf`NoDomain: the app has no domain, so visitors cannot reach it. Add one${either(' with --host, in "wherry deploy" or "wherry source set"', " under Domains")}`,
    app.hasEnvFile === true &&
      !app.notes?.some(({ code, values }) => code === "UnsetBuildVariables" && values?.[0] === ".env") &&
      recipesOf(app.dockerfile.text).join() !== "static" &&
      frameworkOf(app.dockerfile.text).name !== "symfony" &&
      Object.keys(variables).every(isGeneratedVariable) &&
      noteOf`UnreadDotEnv: .env is not read without a Compose file. Unless the app reads that file in its image, give it its variables${either(" with --env-file .env", " under Variables")}`,
    unsetArgs.length > 0 &&
      noteOf`UnsetBuildArguments: variables do not reach the build. To set ARG ${unsetArgs.join(", ")} too, ${either(`use --build-arg ${unsetArgs[0]}=VALUE`, "use Build arguments under Settings")}`,
    unshared !== undefined &&
      Boolean(app.releaseCommand || app.schedules) &&
      noteOf`ImageVolumesNotShared: release and scheduled commands do not see the data in the image's VOLUME ${unshared}. To share it, add ${either(`--volume ${unshared}`, "a volume at that path")}`,
  ].filter((note) => note !== false);
}

function portOf(app: DockerfileApp): number | undefined {
  const ports = candidatePorts(app);
  const deployedPorts = ports.filter((one) => app.earlier?.routes.some((route) => route.port === one));
  return likelyHttpPort(deployedPorts) ?? likelyHttpPort(ports) ?? ports[0];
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
