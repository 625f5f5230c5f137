/**
 * Tracks the versions of a Compose project that a test has deployed, and predicts the risks of the next deploy, such as
 * data loss. A service's `serviceId` is a number that identifies it across renames. An orphan is a service that still
 * runs although it was removed from the Compose file.
 */
import { type EntryPoint, isOnNode } from "./plan.ts";
import { dataIdsByPath, type Project, type Service, sharedVolumeKey } from "./project.ts";

export interface Version {
  readonly project: Project;
  /** How the version was deployed, such as with `compose up` or from Git. */
  readonly entryPoint: EntryPoint;
}

interface ServiceVersion extends Version {
  readonly service: Service;
  /** False once the service is known to be removed. Its data may remain. */
  mayBeRunning: boolean;
}

const isApply = (entryPoint: EntryPoint) => entryPoint.endsWith("apply");

export class History {
  /** Every deploy that may have changed something. */
  readonly attempts: Version[] = [];
  /** For each service name, the last version that was deployed successfully, and the attempts since. */
  #services: ServiceVersion[] = [];

  noteAttempt(version: Version): void {
    this.attempts.push(version);
    this.#services.push(...version.project.services.map((service) => ({ ...version, service, mayBeRunning: true })));
  }

  /** Returns a function that forgets all attempts noted after this call. */
  checkpoint(): () => void {
    const attempts = this.attempts.length;
    const services = this.#services.length;
    return () => {
      this.attempts.splice(attempts);
      this.#services.splice(services);
    };
  }

  noteSuccess(version: Version, hasPruned: boolean): void {
    this.#services = this.#servicesNotIn(version.project);
    if (hasPruned) this.noteAllRemoved();
    this.noteAttempt(version);
  }

  noteAllRemoved(): void {
    for (const each of this.#services) each.mayBeRunning = false;
  }

  /** Returns the services that are not in `project` but may still run. */
  orphansOf(project: Project): Service[] {
    return this.#servicesNotIn(project).flatMap(({ service, mayBeRunning }) => (mayBeRunning ? [service] : []));
  }

  /**
   * Whether two mounts, each given by service name and mount path, may legitimately use the same volume or directory.
   * They may if any deployed Compose file mounted the same data at both paths.
   */
  mayShare(one: { name: string; path: string }, other: { name: string; path: string }): boolean {
    const serviceIdOf = (name: string) =>
      this.#services.find(({ service }) => service.name === name)?.service.serviceId;
    return this.attempts.some(({ project }) => {
      const [first, second] = [one, other].map(({ name, path }) => {
        const service = project.services.find(({ serviceId }) => serviceId === serviceIdOf(name));
        return service && { service, data: dataIdsByPath(project, service).get(path) };
      });
      if (first?.data === undefined || first.data !== second?.data || first.data.startsWith("anonymous")) return false;
      return first.service !== second.service || (one.name === other.name && first.service.replicas > 1);
    });
  }

  wasScaled(name: string): boolean {
    return this.attempts.some(({ project }) => project.services.some((one) => one.name === name && one.replicas > 1));
  }

  /**
   * Returns the risks for which Wherry is allowed to reject this deploy. Unclear cases count as risks. If the list is
   * empty, the deploy must succeed.
   */
  risksOf(next: Version, prunes: boolean): string[] {
    const { project, entryPoint } = next;
    const risks = project.services.flatMap((service) => [
      ...risksOfService(next, service),
      ...this.#services.flatMap((old) => risksOfChange(old, next, service, prunes && !isApply(entryPoint))),
    ]);
    // `apply` uses a different default namespace from the other ways to deploy.
    if (this.attempts.some((earlier) => isApply(earlier.entryPoint) !== isApply(entryPoint)))
      risks.push("another namespace");
    if (this.attempts.some((earlier) => (earlier.entryPoint === "git") !== (entryPoint === "git")))
      risks.push("another owner");
    // `wherry deploy` removes an app's last domain only with --no-host.
    const hadRoute = this.#services.some(({ service, mayBeRunning }) => mayBeRunning && service.route !== undefined);
    if (entryPoint.endsWith("deploy") && hadRoute && project.services.every(({ route }) => route === undefined))
      risks.push("the last domain");
    return [...new Set(risks)];
  }

  #servicesNotIn({ services }: Project): ServiceVersion[] {
    return this.#services.filter(({ service }) => !services.some(({ name }) => name === service.name));
  }
}

function risksOfService({ project, entryPoint }: Version, service: Service): string[] {
  const data = [...dataIdsByPath(project, service).values()];
  const isLarge = (one: string) => project.directories[one.replace("bind:", "")] === "large" && one.startsWith("bind");
  const risks = {
    "replicas with a mount": service.replicas > 1 && Object.keys(service.mounts).length > 0,
    "a directory that is too large to copy": !isOnNode(entryPoint) && data.some(isLarge),
    "another project's volume": data.includes(`volume:${sharedVolumeKey}`),
  };
  return namesOfTrueFlags(risks);
}

function risksOfChange(old: ServiceVersion, next: Version, service: Service, prunes: boolean): string[] {
  const before = dataIdsByPath(old.project, old.service);
  const after = dataIdsByPath(next.project, service);
  const sharedData = [...before.values()].filter((data) => [...after.values()].includes(data));
  const isSameService = old.service.serviceId === service.serviceId;
  const isRemovedFromFile = !next.project.services.some(({ name }) => name === old.service.name);
  const isOrphan = isRemovedFromFile && old.mayBeRunning && !prunes;
  const changesDataAtPath = ([path, data]: [string, string]) => after.get(path) !== data;
  // If the deploy runs on the node, a bind mount uses the directory itself. If it runs on another host, the mount uses
  // a copy or a PVC, depending on the directory's contents.
  const changesBindStorage = (data: string) => {
    const [oldStorage, newStorage] = [old, next].map(({ project, entryPoint }) =>
      isOnNode(entryPoint) ? "itself" : project.directories[data.replace("bind:", "")],
    );
    return data.startsWith("bind:") && oldStorage !== newStorage;
  };
  const sharedPorts = service.ports.flatMap((port) =>
    old.service.ports.filter(({ offset }) => offset === port.offset).map((was) => ({ was, port })),
  );
  const mountPaths = (one: Service) => Object.keys(one.mounts);
  const risks = {
    "other data": isSameService && [...before].some(changesDataAtPath),
    // Wherry cannot track renames. If a new service has the same mount path as a removed service, Wherry may treat them
    // as one service that was renamed.
    "a possible rename":
      isRemovedFromFile && [...before].some((mount) => after.has(mount[0]) && changesDataAtPath(mount)),
    // Wherry cannot use the image name to recognize a renamed service if the image is built. A built image is named
    // after its service, so its name changes too.
    "a possible rename of a built service":
      isRemovedFromFile && before.size > 0 && !isSameService && [old.service, service].every(({ build }) => build),
    // Wherry may not know that the image has a VOLUME at this path, so it may warn that the new mount hides files.
    "a mount over the image's files":
      isSameService && mountPaths(service).some((path) => before.has(path) && !mountPaths(old.service).includes(path)),
    "a removed mount": isSameService && mountPaths(old.service).some((path) => !mountPaths(service).includes(path)),
    "another backing": sharedData.some(changesBindStorage),
    "fewer replicas with data": isSameService && before.size > 0 && service.replicas < old.service.replicas,
    "an orphan's data": isOrphan && sharedData.length > 0,
    "an orphan's port": isOrphan && sharedPorts.length > 0,
    "an orphan's route": isOrphan && service.route !== undefined && service.route.host === old.service.route?.host,
    "a blank value": service.usesPassword && old.project.password !== undefined && next.project.password === undefined,
    "a removed login": isSameService && old.service.route?.hasLogin === true && service.route?.hasLogin === false,
    "a port that was on loopback": sharedPorts.some(({ was, port }) => was.isLoopback && !port.isLoopback),
  };
  return namesOfTrueFlags(risks);
}

const namesOfTrueFlags = (flags: Readonly<Record<string, boolean>>) => Object.keys(flags).filter((name) => flags[name]);
