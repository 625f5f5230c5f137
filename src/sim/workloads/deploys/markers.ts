/**
 * Detects data loss in the deploy tests. It writes a marker file to each volume, and checks that services still see the
 * file after later commands.
 */
import type { Container } from "./cluster.ts";
import { dataIdsByPath, type Project, readmeFile, type Service } from "./project.ts";
import type { Violations } from "./violations.ts";

export const markerFile = "marker";

/** What a service saw at a path after a successful deploy. */
interface MountObservation {
  readonly name: string;
  /** Identifies the service across renames. */
  readonly serviceId: number;
  readonly path: string;
  /** Identifies the volume or directory that is mounted at the path. */
  readonly dataId: string;
  /** Undefined if the path was read-only. */
  readonly marker: string | undefined;
  /** Whether the path had the README file that the test puts in some bind-mounted directories. */
  readonly hasReadme: boolean;
  /** True if the Compose file lists the path, and false if it is only a VOLUME of the image. */
  readonly isInComposeFile: boolean;
}

export const replicasOf = (containers: readonly Container[], name: string) =>
  containers.filter(({ environment }) => environment.SERVICE === name);

export async function readFromEachContainer(containers: readonly Container[], path: string): Promise<string[]> {
  return (await Promise.all(containers.map((container) => container.read(path)))).flatMap((text) => text ?? []);
}

/** Reads the markers at `path`. If nothing is mounted there, the data may have moved to another mount. */
async function readMarkers(containers: readonly Container[], path: string): Promise<string[]> {
  const mounted = new Set(containers.flatMap(({ writableMounts }) => [...writableMounts.keys()]));
  const paths = mounted.has(path) ? [path] : [path, ...mounted];
  return (await Promise.all(paths.map((one) => readFromEachContainer(containers, `${one}/${markerFile}`)))).flat();
}

export class Markers {
  readonly #violations: Violations;
  /** What the services saw after each deploy, oldest first. */
  #observations: MountObservation[] = [];
  /** The marker of each named volume and directory. It is remembered even while the data is not mounted. */
  readonly #markersByDataId = new Map<string, string>();
  /**
   * Each "SERVICE:PATH" for which the user confirmed an empty volume. If that deploy fails, it leaves the service and
   * its volume behind. A later rename to its name is then an update of that service, and Wherry does not ask again.
   */
  readonly #confirmedEmpty = new Set<string>();
  #markerCount = 0;

  constructor(violations: Violations) {
    this.#violations = violations;
  }

  has(dataId: string): boolean {
    return this.#markersByDataId.has(dataId);
  }

  setExpected(dataId: string, marker: string): void {
    this.#markersByDataId.set(dataId, marker);
  }

  noteConfirmedHazards(ids: readonly string[]): void {
    for (const id of ids) if (id.startsWith("data:")) this.#confirmedEmpty.add(id.slice("data:".length));
  }

  /** Forgets the markers of data that a command was asked to delete. */
  forget(isGone: (dataId: string, isInComposeFile: boolean) => boolean): void {
    this.#observations = this.#observations.filter(({ dataId, isInComposeFile }) => !isGone(dataId, isInComposeFile));
    for (const dataId of this.#markersByDataId.keys()) if (isGone(dataId, true)) this.#markersByDataId.delete(dataId);
  }

  /**
   * Checks that each service still sees its earlier markers. Skips paths for which the user has confirmed a risk of
   * data loss.
   */
  async checkUnchanged(
    listContainers: () => Promise<Container[]>,
    isLossAllowed: (name: string, path: string) => boolean,
  ) {
    const containers = await listContainers();
    for (const { name, serviceId, path, marker, dataId } of this.#observations) {
      const replicas = replicasOf(containers, name);
      if (marker === undefined || replicas.length === 0 || isLossAllowed(name, path)) continue;
      const last = this.#observations.findLast((one) => one.serviceId === serviceId && one.path === path);
      // As in #check, a service that is renamed back without the mount looks like a new one.
      const isMounted = replicas.some(({ writableMounts }) => writableMounts.has(path));
      if (last?.name !== name && !isMounted && !dataId.startsWith("anonymous")) continue;
      const accepted = [marker, last?.marker];
      const found = await readMarkers(replicas, path);
      if (found.some((text) => accepted.includes(text))) continue;
      // Report a loss only if the container still runs. On a real cluster, it may have stopped before the file was
      // read.
      if ((await listContainers()).some(({ id }) => id === replicas[0]?.id))
        this.#reportLost(name, path, `${marker} of ${dataId}`, found);
    }
  }

  /**
   * Checks the existing markers, and then writes a marker to each path that has none. Call it after a successful
   * deploy.
   */
  async checkAndMark(project: Project, containers: readonly Container[], isLossAllowed: (path: string) => boolean) {
    const observations: MountObservation[] = [];
    for (const service of project.services)
      await this.#check(project, service, replicasOf(containers, service.name), isLossAllowed);
    for (const service of project.services)
      for (const [path, dataId] of dataIdsByPath(project, service))
        observations.push(await this.#mark(service, replicasOf(containers, service.name), path, dataId));
    // Replace the old observations, with two exceptions:
    // - A service that was removed from the Compose file keeps its observations, because its containers may still run.
    // - A renamed service keeps the observations made under its old name, for the paths that it still mounts.
    const isSuperseded = ({ name, serviceId, path }: MountObservation) =>
      project.services.some(
        (service) =>
          service.name === name || (service.serviceId === serviceId && !dataIdsByPath(project, service).has(path)),
      );
    this.#observations = [...this.#observations.filter((observation) => !isSuperseded(observation)), ...observations];
    for (const { name, path } of observations) this.#confirmedEmpty.delete(`${name}:${path}`);
  }

  async #check(project: Project, service: Service, replicas: Container[], isLossAllowed: (path: string) => boolean) {
    const { name, serviceId } = service;
    const mounts = dataIdsByPath(project, service);
    const serviceObservations = this.#observations.filter((observation) => observation.serviceId === serviceId);
    for (const path of new Set([...serviceObservations.map((observation) => observation.path), ...mounts.keys()])) {
      if (isLossAllowed(path)) continue;
      const pathObservations = serviceObservations.filter((observation) => observation.path === path);
      const last = pathObservations.at(-1);
      const dataId = mounts.get(path);
      // A renamed service without the mount looks like a new one. Its volume is kept, and checked if it is used again.
      const isExcused = last?.dataId.startsWith("anonymous")
        ? this.#confirmedEmpty.has(`${name}:${path}`)
        : dataId === undefined;
      if (last !== undefined && last.name !== name && isExcused) continue;
      // A service that is renamed back to an earlier name may also get back the data that it had under that name.
      const earlier = [last, pathObservations.find((observation) => observation.name === name)];
      const expected = last?.marker ?? this.#markersByDataId.get(dataId ?? "");
      const found = await (dataId === undefined
        ? readMarkers(replicas, path)
        : readFromEachContainer(replicas, `${path}/${markerFile}`));
      const isFound = found.some(
        (text) => text === expected || earlier.some((observation) => observation?.marker === text),
      );
      if (expected !== undefined && !isFound)
        this.#reportLost(name, path, `${expected} of ${last?.dataId ?? dataId}`, found);
      if (
        last?.hasReadme &&
        last.dataId === dataId &&
        (await readFromEachContainer(replicas, `${path}/${readmeFile}`)).length === 0
      )
        this.#reportLost(name, path, `the ${readmeFile} of ${dataId}`, []);
    }
  }

  async #mark(
    { name, serviceId, mounts }: Service,
    replicas: Container[],
    path: string,
    dataId: string,
  ): Promise<MountObservation> {
    const writers = replicas.filter(({ writableMounts }) => writableMounts.has(path));
    let [marker] = await readFromEachContainer(replicas, `${path}/${markerFile}`);
    if (marker === undefined && writers.length > 0) {
      marker = `marker-${++this.#markerCount}`;
      for (const writer of writers) await writer.write(`${path}/${markerFile}`, marker);
    }
    if (marker === undefined) this.#markersByDataId.delete(dataId);
    else if (!dataId.startsWith("anonymous")) this.#markersByDataId.set(dataId, marker);
    const hasReadme = (await readFromEachContainer(replicas, `${path}/${readmeFile}`)).length > 0;
    return { name, serviceId, path, dataId, marker, hasReadme, isInComposeFile: path in mounts };
  }

  #reportLost(name: string, path: string, expected: string, found: readonly string[]): void {
    this.#violations.report("marker-lost", `${name} has ${found.join(", ") || "nothing"} at ${path}, not ${expected}`);
  }
}
