/** Models a small Compose project for the randomized deploy tests, and generates its files. */

export type MountSource =
  | { readonly type: "volume"; readonly key: string }
  | { readonly type: "bind"; readonly directory: string }
  | { readonly type: "anonymous" };

export interface Port {
  /** The offset of the published port from `ProjectSettings.firstPort`. */
  offset: number;
  isLoopback: boolean;
}

/**
 * The images that services can run. "store:1" and "store:2" declare a VOLUME at `imageVolumePath`. The `Image` type
 * also allows "missing:1", which cannot be pulled.
 */
export const images = ["plain:1", "plain:2", "store:1", "store:2"] as const;
export type Image = (typeof images)[number] | "missing:1";
export const imageVolumePath = "/store";

export interface Service {
  /** Identifies the service across renames. Services with different IDs never have the same name. */
  readonly serviceId: number;
  name: string;
  image: Image;
  /**
   * Set if the cluster builds the service's image, with `image` as the base image. `code` is the version of the
   * service's source code.
   */
  build?: { readonly code: number; readonly isBroken: boolean } | undefined;
  replicas: number;
  /** The mounts, by their path in the container. */
  mounts: Record<string, MountSource>;
  ports: Port[];
  /**
   * A route, declared with Traefik labels. `hasLogin` adds an authentication middleware. Such a route must not
   * be open to everyone.
   */
  route?: { readonly host: string; hasLogin: boolean } | undefined;
  /**
   * The value of the environment variable LEVEL. It has no meaning, and exists so that tests can change a service's
   * environment.
   */
  envValue?: string | undefined;
  usesPassword: boolean;
}

export interface Volume {
  /**
   * The volume's first key under `volumes:` in the Compose file. Its Docker name is derived from this key. If a test
   * renames the key, it also sets `name:` to the old Docker name, so that the volume keeps its data.
   */
  readonly originalKey: string;
  readonly hasCustomName: boolean;
  isExternal: boolean;
}

export interface Project {
  services: Service[];
  volumes: Record<string, Volume>;
  /** The bind-mounted directories that contain files. A "large" one is too big to copy from another host. */
  directories: Record<string, "small" | "large">;
  password: string | undefined;
  /**
   * A job that must complete before the service with ID 0 starts. Both the job and that service have the environment
   * variable RELEASE set to `release`.
   */
  migration?: { readonly release: number; readonly outcome: "succeeds" | "slow" | "fails" } | undefined;
  /** A counter for generating unique names. */
  nameCounter: number;
}

/** The names and ports that a project uses. Projects that share a real cluster must differ in all of them. */
export interface ProjectSettings {
  readonly project: string;
  /** Appended to the names of services, volumes and hosts. */
  readonly suffix: string;
  readonly firstPort: number;
  /** Returns the Compose fields that make a service serve HTTP on port 80, or run as a job. */
  commandFields(behaviour: "serves" | "succeeds" | "slow" | "fails"): object;
}

export const portCount = 6;
export const migrationService = "migrate";
/** The key of a volume that has the same Docker name in every project. */
export const sharedVolumeKey = "shared";
export const readmeFile = "README";

/** Returns the image's full name. On a real host no registry listens at this address, so a pull fails at once. */
export const imageName = (image: Image) => `127.0.0.1:5000/${image}`;
export const hostName = (settings: ProjectSettings, host: string) => `${host}${settings.suffix}.example.com`;

/**
 * Maps each mount path of a service to an ID of its data: "volume:KEY", "bind:DIRECTORY" or "anonymous:SERVICE:PATH".
 */
export function dataIdsByPath({ volumes }: Project, { name, image, mounts }: Service): Map<string, string> {
  const imageMounts = image.startsWith("store") ? { [imageVolumePath]: { type: "anonymous" } as const } : {};
  const identify = (path: string, source: MountSource) => {
    if (source.type === "anonymous") return `anonymous:${name}:${path}`;
    return source.type === "bind" ? `bind:${source.directory}` : `volume:${volumes[source.key]?.originalKey}`;
  };
  const allMounts: Record<string, MountSource> = { ...imageMounts, ...mounts };
  return new Map(Object.entries(allMounts).map(([path, source]) => [path, identify(path, source)]));
}

/** Returns the service's environment variables, which the tests also use to identify its containers. */
export function environmentOf(project: Project, settings: ProjectSettings, service: Service): Record<string, string> {
  return {
    PROJECT: settings.project,
    SERVICE: service.name,
    ROLE: String(service.serviceId),
    ...(service.envValue === undefined ? {} : { LEVEL: service.envValue }),
    ...(service.usesPassword ? { PASSWORD: project.password ?? "" } : {}),
    ...(service.serviceId === 0 && project.migration ? { RELEASE: String(project.migration.release) } : {}),
  };
}

const buildDirectory = ({ serviceId }: Service) => `source${serviceId}`;

/**
 * Returns the value of the BUILD environment variable, which identifies a built image. Undefined if the service is not
 * built.
 */
export const buildIdOf = ({ build, image }: Service) => build && `${build.code}-from-${image}`;

export const failsToBuild = ({ build, image }: Service): boolean =>
  build !== undefined && (build.isBroken || image === "missing:1");

function dockerfileOf(service: Service): string {
  return [
    `FROM ${imageName(service.image)}`,
    `ENV BUILD=${buildIdOf(service)}`,
    ...(service.image.startsWith("store") ? [`VOLUME ${imageVolumePath}`] : []),
    ...(service.build?.isBroken ? ["RUN exit 1"] : []),
  ].join("\n");
}

function serviceFields(project: Project, settings: ProjectSettings, service: Service): object {
  const { name, image, replicas, mounts, ports, route, usesPassword } = service;
  const mountText = ([path, source]: [string, MountSource]) => {
    if (source.type === "anonymous") return path;
    return source.type === "bind" ? `./${source.directory}:${path}` : `${source.key}${settings.suffix}:${path}`;
  };
  // With 0.0.0.0, a port stays open beside a route with a login, as it does under Docker Compose.
  const portText = ({ offset, isLoopback }: Port) =>
    `${isLoopback ? "127.0.0.1:" : "0.0.0.0:"}${settings.firstPort + offset}:80`;
  const labels = route && {
    [`traefik.http.routers.${name}.rule`]: `Host(\`${hostName(settings, route.host)}\`)`,
    ...(route.hasLogin
      ? {
          [`traefik.http.routers.${name}.middlewares`]: "login",
          "traefik.http.middlewares.login.basicauth.users": "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=",
        }
      : {}),
  };
  const dependsOn = { [migrationService + settings.suffix]: { condition: "service_completed_successfully" } };
  return {
    ...(service.build ? { build: buildDirectory(service) } : { image: imageName(image) }),
    environment: {
      ...environmentOf(project, settings, service),
      ...(usesPassword ? { PASSWORD: `\${PASSWORD}` } : {}),
    },
    ...(Object.keys(mounts).length > 0 ? { volumes: Object.entries(mounts).map(mountText) } : {}),
    ...(ports.length > 0 ? { ports: ports.map(portText) } : {}),
    ...(labels ? { expose: ["80"], labels } : {}),
    ...(replicas > 1 ? { deploy: { replicas } } : {}),
    ...(service.serviceId === 0 && project.migration ? { depends_on: dependsOn } : {}),
    ...settings.commandFields("serves"),
  };
}

function volumeFields(
  { project, suffix }: ProjectSettings,
  key: string,
  { originalKey, hasCustomName, isExternal }: Volume,
): object {
  if (originalKey === sharedVolumeKey)
    return { name: sharedVolumeKey + suffix, ...(isExternal ? { external: true } : {}) };
  const name = `${project}${hasCustomName ? "-own-" : "_"}${originalKey}${suffix}`;
  return {
    ...(hasCustomName || isExternal || key !== originalKey ? { name } : {}),
    ...(isExternal ? { external: true } : {}),
  };
}

export function composeFile(project: Project, settings: ProjectSettings): string {
  const { services, volumes, migration } = project;
  const line = (name: string, fields: object) => `  ${name}${settings.suffix}: ${JSON.stringify(fields)}`;
  const job = migration && {
    image: imageName("plain:1"),
    environment: { PROJECT: settings.project, SERVICE: migrationService, RELEASE: String(migration.release) },
    restart: "no",
    ...settings.commandFields(migration.outcome),
  };
  const volumeLines = Object.entries(volumes).map(([key, volume]) => line(key, volumeFields(settings, key, volume)));
  return [
    `name: ${settings.project}`,
    "services:",
    ...services.map((service) => line(service.name, serviceFields(project, settings, service))),
    ...(job ? [line(migrationService, job)] : []),
    ...(volumeLines.length > 0 ? ["volumes:", ...volumeLines] : []),
    "",
  ].join("\n");
}

/** Returns the project's files by path, except for .env. */
export function filesOf(project: Project, settings: ProjectSettings): Record<string, string> {
  const files: Record<string, string> = { "compose.yaml": composeFile(project, settings) };
  for (const service of project.services)
    if (service.build) files[`${buildDirectory(service)}/Dockerfile`] = dockerfileOf(service);
  for (const [directory, size] of Object.entries(project.directories)) {
    files[`${directory}/${readmeFile}`] = readmeFile;
    if (size === "large") files[`${directory}/picture`] = "x".repeat(200_000);
  }
  return files;
}

/** Returns the project's files by path, including .env. */
export function filesWithDotEnv(project: Project, settings: ProjectSettings): Record<string, string> {
  const variables = project.password === undefined ? "" : `PASSWORD=${project.password}\n`;
  return { ...filesOf(project, settings), ".env": variables };
}
