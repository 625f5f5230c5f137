/**
 * The edits that the randomized deploy tests make to a Compose project. An edit that does not apply to the project
 * changes nothing.
 */
import {
  imageVolumePath,
  type MountSource,
  type Project,
  portCount,
  type Service,
  sharedVolumeKey,
  type Volume,
} from "./project.ts";

/**
 * Changes `project` and `service` in place. `choice` is a random number that selects, for example, the mount to change.
 */
type Change = (project: Project, service: Service, choice: number) => unknown;

const pick = <T>(items: readonly T[], choice: number): T | undefined => items[choice % items.length];

/** Unlike a "volume", a "named-volume" sets a custom `name` in the Compose file. */
export const storageKinds = ["volume", "named-volume", "bind", "anonymous"] as const;
export type StorageKind = (typeof storageKinds)[number];

export function newMountSource(project: Project, kind: StorageKind = "volume"): MountSource {
  const key = `data${project.nameCounter++}`;
  if (kind === "anonymous") return { type: kind };
  if (kind === "bind") return { type: kind, directory: key };
  project.volumes[key] = { originalKey: key, hasCustomName: kind === "named-volume", isExternal: false };
  return { type: "volume", key };
}

export function newService(serviceId: number, name: string): Service {
  return { serviceId, name, image: "plain:1", replicas: 1, mounts: {}, ports: [], usesPassword: false };
}

const freePath = ({ mounts }: Service) => ["/data", "/uploads", "/cache"].find((path) => !(path in mounts));
const allSources = ({ services }: Project) => services.flatMap(({ mounts }) => Object.values(mounts));
const otherServices = ({ services }: Project, service: Service) => services.filter((other) => other !== service);
/**
 * Whether the service can publish a port. With several replicas it cannot, because each replica would need the port.
 */
const canPublish = ({ replicas }: Service) => replicas === 1;

function addMount(service: Service, createSource: () => MountSource | undefined): void {
  const path = freePath(service);
  const source = path && createSource();
  if (path && source) service.mounts[path] = source;
}

function freePort({ services }: Project, choice: number): number | undefined {
  const used = services.flatMap(({ ports }) => ports.map(({ offset }) => offset));
  const portNumbers = Array.from({ length: portCount }, (_, number) => number);
  return pick(
    portNumbers.filter((number) => !used.includes(number)),
    choice,
  );
}

function pickUnsharedVolume({ volumes }: Project, choice: number): [string, Volume] | undefined {
  return pick(
    Object.entries(volumes).filter(([key]) => key !== sharedVolumeKey),
    choice,
  );
}

/** Returns a change that starts a new release of the app. `outcome` sets how the release's migration job behaves. */
const migrationChange =
  (outcome: NonNullable<Project["migration"]>["outcome"]): Change =>
  (project) => {
    project.migration = { release: ++project.nameCounter, outcome };
  };

/** Returns a change that edits the source code of a service with a `build` section. */
const sourceCodeChange =
  (isBroken: boolean): Change =>
  (project, _, choice) => {
    const service = pick(
      project.services.filter(({ build }) => build),
      choice,
    );
    if (service !== undefined) service.build = { code: ++project.nameCounter, isBroken };
  };

const changes = {
  "rename-service"(_, service) {
    service.name = service.name.startsWith("new-") ? service.name.slice("new-".length) : `new-${service.name}`;
  },
  "add-service"(project, _, choice) {
    if (project.services.length >= 3) return;
    const serviceId = 2 + project.nameCounter++;
    const service = newService(serviceId, `worker${serviceId}`);
    if (choice % 2 === 0) addMount(service, () => newMountSource(project));
    project.services.push(service);
  },
  "remove-service"(project, service) {
    if (project.services.length > 1) project.services = otherServices(project, service);
  },
  "add-mount": (project, service, choice) =>
    addMount(service, () => newMountSource(project, pick(storageKinds, choice))),
  /** Mounts another service's volume, or a volume that is no longer mounted. */
  "mount-existing"(project, service, choice) {
    const currentMounts = Object.values(service.mounts);
    const keys = Object.keys(project.volumes).filter(
      (key) => !currentMounts.some((source) => "key" in source && source.key === key),
    );
    const key = pick(keys, choice);
    addMount(service, () => (key === undefined ? undefined : { type: "volume", key }));
  },
  /** Mounts a volume that has the same Docker name as a volume of another project on the host. */
  "mount-shared"(project, service, choice) {
    if (sharedVolumeKey in project.volumes) return;
    project.volumes[sharedVolumeKey] = {
      originalKey: sharedVolumeKey,
      hasCustomName: true,
      isExternal: choice % 2 === 0,
    };
    addMount(service, () => ({ type: "volume", key: sharedVolumeKey }));
  },
  "remove-mount": (_, { mounts }, choice) => delete mounts[pick(Object.keys(mounts), choice) ?? ""],
  "replace-mount"(project, { mounts }, choice) {
    const path = pick(Object.keys(mounts), choice);
    if (path !== undefined) mounts[path] = newMountSource(project, pick(storageKinds, choice >> 2));
  },
  "rename-volume-key"(project, _, choice) {
    const [key, volume] = pickUnsharedVolume(project, choice) ?? [];
    if (key === undefined || volume === undefined) return;
    const newKey = `disk${project.nameCounter++}`;
    delete project.volumes[key];
    project.volumes[newKey] = volume;
    for (const { mounts } of project.services)
      for (const [path, source] of Object.entries(mounts))
        if (source.type === "volume" && source.key === key) mounts[path] = { type: "volume", key: newKey };
  },
  "mark-external"(project, _, choice) {
    const [, volume] = pickUnsharedVolume(project, choice) ?? [];
    if (volume !== undefined) volume.isExternal = true;
  },
  /** Toggles whether the Compose file lists the image's VOLUME as a mount. Only the "store" images have a VOLUME. */
  "list-image-volume"({ services }) {
    const mounts = services.find(({ image }) => image.startsWith("store"))?.mounts ?? {};
    if (mounts[imageVolumePath]?.type === "anonymous") delete mounts[imageVolumePath];
    else mounts[imageVolumePath] ??= { type: "anonymous" };
  },
  "add-file"(project, _, choice) {
    const directories = allSources(project).flatMap((source) => (source.type === "bind" ? [source.directory] : []));
    const directory = pick(directories, choice);
    if (directory !== undefined) project.directories[directory] = directory in project.directories ? "large" : "small";
  },
  "add-port"(project, service, choice) {
    const offset = freePort(project, choice);
    if (offset !== undefined && canPublish(service)) service.ports.push({ offset, isLoopback: choice % 5 === 0 });
  },
  "remove-port": ({ services }) => services.find(({ ports }) => ports.length > 0)?.ports.pop(),
  "change-port"(project, _, choice) {
    const ports = project.services.flatMap(({ ports }) => ports);
    const port = pick(ports, choice);
    if (port === undefined) return;
    if (choice % 3 > 0) port.isLoopback = !port.isLoopback;
    if (choice % 3 < 2) port.offset = freePort(project, choice) ?? port.offset;
  },
  "move-port"(project, service) {
    const from = otherServices(project, service).find(({ ports }) => ports.length > 0);
    if (from !== undefined && canPublish(service)) service.ports.push(...from.ports.splice(0, 1));
  },
  route(_, service) {
    service.route = service.route ? undefined : { host: `site${service.serviceId}`, hasLogin: false };
  },
  login({ services }) {
    const route = services.find((service) => service.route)?.route;
    if (route !== undefined) route.hasLogin = !route.hasLogin;
  },
  variable(project, service, choice) {
    service.envValue = service.envValue !== undefined && choice % 2 === 0 ? undefined : `level${project.nameCounter++}`;
  },
  "change-password"(project) {
    project.password = `secret-${project.nameCounter++}`;
  },
  "unset-password"(project) {
    project.password = undefined;
  },
  image(_, service) {
    const otherTag = {
      "plain:1": "plain:2",
      "plain:2": "plain:1",
      "store:1": "store:2",
      "store:2": "store:1",
    } as const;
    if (service.image !== "missing:1") service.image = otherTag[service.image];
  },
  "mistype-image"(_, service) {
    service.image = "missing:1";
  },
  scale(_, service, choice) {
    if (service.ports.length === 0) service.replicas = 1 + ((service.replicas + (choice % 2)) % 3);
  },
  code: sourceCodeChange(false),
  "break-build": sourceCodeChange(true),
  release: migrationChange("succeeds"),
  "slow-release": migrationChange("slow"),
  "failing-release": migrationChange("fails"),
} satisfies Record<string, Change>;

export type EditName = keyof typeof changes;

export interface Edit {
  readonly type: "edit";
  readonly change: EditName;
  /** Selects the service to change, modulo the number of services. */
  readonly service: number;
  readonly choice: number;
}

/** Returns a copy of the project with the edit applied. */
export function applyEdit(project: Project, { change, service, choice }: Edit): Project {
  const copy = structuredClone(project);
  const chosenService = pick(copy.services, service);
  const apply: Change = changes[change];
  if (chosenService !== undefined) apply(copy, chosenService, choice);
  return copy;
}
