/**
 * Tracks the expected state of a Compose project during a randomized deploy test, and checks the cluster against it.
 * - A "marker" is a file that the test writes to a volume to detect data loss.
 * - A `Project` is the content of the user's files at one time.
 * - A `Version` is a `Project` together with how it was deployed, such as with `compose up` or from Git.
 * - A "migration" is a job that must succeed before the service that depends on it starts.
 * - A "release" is the number of a migration. The job and that service have it in the environment variable RELEASE.
 * - A "service ID" stays the same when a service is renamed. Containers have it in the environment variable ROLE.
 */
import type { Container, DeployCluster } from "./cluster.ts";
import { History, type Version } from "./history.ts";
import { Markers, markerFile, replicasOf } from "./markers.ts";
import {
  findContainerMismatch,
  findUnexpectedEndpoint,
  findUnreachableEndpoint,
  formatContainerIds,
  type PublishedEndpoints,
  probeEndpoints,
  withPortsKeptLocal,
} from "./observations.ts";
import { migrationService, type Project, type ProjectSettings } from "./project.ts";
import { type Outcome, User } from "./user.ts";
import { type ViolationName, Violations } from "./violations.ts";

export class Model {
  readonly cluster: DeployCluster;
  readonly settings: ProjectSettings;
  readonly violations = new Violations();
  readonly user: User;
  readonly history = new History();
  readonly markers = new Markers(this.violations);
  /** The user's files, with the edits that are not deployed yet. */
  project: Project;
  /** The last files that Wherry accepted. The user reverts to them if edits are rejected. */
  accepted: Project;
  /** The version that is running, if the last command left nothing in progress. */
  running: Version | undefined;
  /** The files that a command is deploying right now. */
  deploying: Project | undefined;
  /**
   * The release numbers of the deploys that the test killed. The migration jobs of those deploys may already exist, and
   * may start during the next command.
   */
  readonly interruptedReleases = new Set<string>();
  readonly #releasesWithStartedMigration = new Set<string>();
  /**
   * Another project, which the deploys must not affect. `ids` holds the IDs of its containers, and `marker` is the
   * content of its marker file.
   */
  neighbour: { readonly project: string; readonly ids: string; readonly marker: string } | undefined;
  /**
   * The hazards that the user has confirmed since the last successful deploy, each with the command's output. A hazard
   * is a risky change that Wherry applies only after confirmation.
   */
  #confirmedHazards: { readonly id: string; readonly output: string }[] = [];
  /**
   * Whether the user has confirmed that two services may write to one volume. It is never reset, because the second
   * writer may keep running even after it is removed from the Compose file.
   */
  #hasConfirmedTwoWriters = false;
  readonly #serviceIdsWithPassword = new Set<string>();
  readonly #startedReleases = new Set<string>();
  hasRolledBack = false;

  constructor(cluster: DeployCluster, settings: ProjectSettings, project: Project) {
    this.cluster = cluster;
    this.settings = settings;
    this.project = project;
    this.accepted = project;
    this.user = new User(cluster, settings, this.violations, []);
    cluster.simulated?.onStart((started, running) => {
      const isOwn = ({ environment }: Container) => environment.PROJECT === settings.project;
      if (!isOwn(started)) return;
      this.#checkInvariants(running.filter(isOwn));
      const { SERVICE: name, RELEASE: release = "" } = started.environment;
      if (name !== migrationService) return;
      const isDelayed = this.interruptedReleases.has(release) && !this.#releasesWithStartedMigration.has(release);
      this.#releasesWithStartedMigration.add(release);
      if (!isDelayed && this.deploying && release !== String(this.deploying.migration?.release))
        this.violations.report("stale-job", `the migration of release ${release} has started`);
    });
  }

  recordConfirmedHazards({ hazards, output }: Outcome): void {
    this.#confirmedHazards.push(...hazards.map((id) => ({ id, output })));
    this.#hasConfirmedTwoWriters ||= this.hasConfirmed("writer");
    this.markers.noteConfirmedHazards(hazards);
  }

  /**
   * Whether the user confirmed a hazard of this kind, such as "data". The hazard's ID or output must contain `subject`.
   */
  hasConfirmed(kind: string, subject = ""): boolean {
    return this.#confirmedHazards.some(
      ({ id, output }) => id.startsWith(`${kind}:`) && `${id} ${output}`.includes(subject),
    );
  }

  /** Returns the project's containers, except those of its migration job. */
  async containers(): Promise<Container[]> {
    const all = await this.cluster.containers(this.settings.project);
    return all.filter(({ environment }) => environment.SERVICE !== migrationService);
  }

  publishedEndpoints(): Promise<PublishedEndpoints> {
    const services = this.history.attempts.flatMap(({ project }) => project.services);
    return probeEndpoints(this.cluster, this.settings, new Set(services.flatMap(({ route }) => route?.host ?? [])));
  }

  /** Polls until `findProblem` returns undefined. Reports a violation if that takes longer than `cluster.settleMs`. */
  async eventually(name: ViolationName, findProblem: () => Promise<string | undefined>): Promise<void> {
    const deadlineMs = this.cluster.nowMs() + this.cluster.settleMs;
    for (let pauseMs = 50; !this.violations.hasFatalViolation; pauseMs = Math.min(2 * pauseMs, 1000)) {
      const found = await findProblem();
      if (found === undefined) return;
      if (this.cluster.nowMs() >= deadlineMs) return this.violations.report(name, found);
      await this.cluster.sleep(pauseMs);
    }
  }

  /** Checks the invariants that must hold regardless of what the last command did. */
  async checkSafety(): Promise<void> {
    this.#checkInvariants(await this.cluster.containers(this.settings.project));
    // Skip scaled services, because the replica that has the marker file may be missing while replicas are replaced.
    const isExempt = (name: string, path: string) => this.hasConfirmed("data", path) || this.history.wasScaled(name);
    await this.markers.checkUnchanged(() => this.containers(), isExempt);
    if (this.neighbour === undefined) return;
    const { project, ids, marker } = this.neighbour;
    const neighbourContainers = await this.cluster.containers(project);
    if (
      formatContainerIds(neighbourContainers) !== ids ||
      (await neighbourContainers[0]?.read(`/data/${markerFile}`)) !== marker
    )
      this.violations.report(
        "neighbour-changed",
        `${project} has [${formatContainerIds(neighbourContainers)}], and had [${ids}] with ${marker}`,
      );
  }

  /** Checks the cluster after a command has reported that `project` runs. */
  async checkRunning(project: Project): Promise<void> {
    const orphans = this.history.orphansOf(project);
    const services = [...project.services, ...orphans];
    await this.eventually("not-running", async () =>
      findContainerMismatch(project, this.settings, await this.containers()),
    );
    await this.checkNoOtherServiceRuns(services.map(({ name }) => name));
    const probe = async () => {
      const found = await this.publishedEndpoints();
      return this.hasRolledBack ? withPortsKeptLocal(project, found) : found;
    };
    await this.eventually("not-running", async () => findUnreachableEndpoint(project, await probe()));
    await this.eventually("still-published", async () => findUnexpectedEndpoint(services, await probe()));
    if (this.violations.hasFatalViolation) return;
    const containers = await this.containers();
    await this.markers.checkAndMark(project, containers, (path) => this.hasConfirmed("data", path));
    await this.checkSafety();
    this.#serviceIdsWithPassword.clear();
    for (const { serviceId, usesPassword } of project.services)
      if (usesPassword && project.password !== undefined) this.#serviceIdsWithPassword.add(String(serviceId));
    this.#confirmedHazards = [];
  }

  checkNoOtherServiceRuns(names: readonly string[]): Promise<void> {
    return this.eventually("still-running", async () => {
      const unexpected = (await this.containers()).filter(
        ({ environment }) => !names.includes(environment.SERVICE ?? ""),
      );
      return unexpected.length === 0 ? undefined : `${formatContainerIds(unexpected)} still runs`;
    });
  }

  /**
   * Forgets which services had a password. Call it when the services are removed, which also removes their passwords.
   */
  forgetPasswords(): void {
    this.#serviceIdsWithPassword.clear();
  }

  #checkInvariants(containers: readonly Container[]): void {
    this.#checkWriters(containers);
    const migrations = replicasOf(containers, migrationService);
    for (const { environment } of containers.filter((container) => !migrations.includes(container))) {
      const { SERVICE: name, ROLE: serviceId = "", PASSWORD: password, RELEASE: release } = environment;
      const isCurrent = (this.deploying ?? this.project).services.some((service) => service.name === name);
      if (isCurrent && password === "" && this.#serviceIdsWithPassword.has(serviceId) && !this.hasConfirmed("blank"))
        this.violations.report("value-blanked", `${name} runs with an empty PASSWORD`);
      if (release === undefined || this.#startedReleases.has(release)) continue;
      this.#startedReleases.add(release);
      const { migration } = this.deploying ?? this.project;
      const hasFailed = String(migration?.release) === release && migration?.outcome === "fails";
      if (hasFailed || migrations.some((job) => job.environment.RELEASE === release))
        this.violations.report(
          "dependency-unmet",
          `${name} runs release ${release} before its migration has succeeded`,
        );
    }
  }

  #checkWriters(containers: readonly Container[]): void {
    if (this.#hasConfirmedTwoWriters) return;
    const writers = containers.flatMap(({ id, environment: { SERVICE: name = "" }, writableMounts }) =>
      [...writableMounts].map(([path, directory]) => ({ id, name, path, directory })),
    );
    for (const [index, writer] of writers.entries())
      for (const other of writers.slice(0, index))
        if (writer.id !== other.id && writer.directory === other.directory && !this.history.mayShare(writer, other))
          this.violations.report("two-writers", `${other.name} and ${writer.name} both write to ${writer.directory}`);
  }
}
