/**
 * Runs a randomized deploy test (a plan of edits and commands) on a cluster, and checks the invariants after each
 * command.
 *
 * A hazard is a risk that Wherry asks the user to confirm. A source is a Git repository that the server deploys from. A
 * marker is a file that the test writes to a volume to detect data loss. The neighbour is another project on the
 * cluster, which must not be affected.
 */
import { appliedReleases } from "../../../apps/model/releases/release.ts";
import { describeFields, type SequenceResult } from "../sequences.ts";
import type { ComposeRunner, DeployCluster } from "./cluster.ts";
import { Comparison } from "./comparison.ts";
import { applyEdit } from "./edits.ts";
import type { Version } from "./history.ts";
import { markerFile } from "./markers.ts";
import { Model } from "./model.ts";
import { findUnexpectedEndpoint, formatContainerIds } from "./observations.ts";
import {
  type Deploy,
  initialProject,
  isOnNode,
  neighbourProject,
  type Operation,
  type Plan,
  type Removal,
  type Rollback,
} from "./plan.ts";
import {
  composeFile,
  dataIdsByPath,
  failsToBuild,
  type Project,
  type ProjectSettings,
  sharedVolumeKey,
} from "./project.ts";
import { type AttemptOptions, type Outcome, User } from "./user.ts";

export async function runSequence(
  cluster: DeployCluster,
  settings: ProjectSettings,
  plan: Plan,
  composeRunner?: ComposeRunner,
): Promise<SequenceResult> {
  const model = new Model(cluster, settings, initialProject(plan.setup));
  const { violations, user } = model;
  const sequence = new Sequence(model, plan, composeRunner && new Comparison(model, composeRunner));
  user.transcript.push(describeFields(plan.setup));
  await sequence.deployNeighbour();
  for (const [step, operation] of plan.operations.entries()) {
    if (violations.hasFatalViolation) break;
    violations.step = step;
    user.transcript.push(`${step + 1}. ${describeFields(operation)}`);
    await sequence.perform(operation);
  }
  return { violations: violations.found, transcript: user.transcript };
}

/** The maximum number of confirmations for one command. Confirming one hazard may reveal another. */
const maxConfirmations = 3;

/**
 * If the two versions differ only in source code, returns the names of the services whose code is the same in both.
 * Otherwise returns an empty list.
 */
function unchangedServices(before: Project, after: Project): string[] {
  const withoutCode = (project: Project) =>
    JSON.stringify(project, (key, value) => (key === "code" || key === "nameCounter" ? undefined : value));
  if (withoutCode(before) !== withoutCode(after)) return [];
  return after.services.flatMap(({ name, build }, index) =>
    build?.code === before.services[index]?.build?.code ? name : [],
  );
}

class Sequence {
  readonly #model: Model;
  readonly #neighbour: Plan["setup"]["neighbour"];
  readonly #composeComparison: Comparison | undefined;
  /**
   * True if the project already existed when the Git source was added. The source then adopts the existing objects, and
   * never prunes them.
   */
  #sourceAdoptedExistingProject = false;
  /** Maps each release number to the project version that was deployed. Undefined if the plan has no rollback. */
  readonly #versionsByRelease: Map<number, Version> | undefined;

  constructor(model: Model, { setup, operations }: Plan, compose: Comparison | undefined) {
    this.#versionsByRelease = operations.some(({ type }) => type === "rollback") ? new Map() : undefined;
    this.#model = model;
    this.#neighbour = setup.neighbour;
    this.#composeComparison = compose;
  }

  /**
   * Whether the neighbour has a name so similar to the project's that the two conflict. If so, any command may stop
   * with a hazard. The simulated user never confirms it, because the command would then change the neighbour.
   */
  get #hasNameConflict(): boolean {
    return this.#neighbour.startsWith("similar");
  }

  async deployNeighbour(): Promise<void> {
    if (this.#neighbour === "none") return;
    const { cluster, settings, violations, user, markers } = this.#model;
    const project = this.#hasNameConflict ? settings.project.replace("-", "_") : "blog";
    const neighbourUser = new User(cluster, { ...settings, project }, violations, user.transcript);
    await neighbourUser.deploy(neighbourProject(), this.#neighbour.endsWith("up") ? "up" : "apply", false, {
      allow: [],
    });
    const containers = await cluster.containers(project);
    const marker = "marker-of-neighbour";
    await containers[0]?.write(`/data/${markerFile}`, marker);
    markers.setExpected(`volume:${sharedVolumeKey}`, marker);
    this.#model.neighbour = { project, ids: formatContainerIds(containers), marker };
  }

  async perform(operation: Operation): Promise<void> {
    const model = this.#model;
    switch (operation.type) {
      case "edit":
        model.project = applyEdit(model.project, operation);
        return;
      case "deploy":
        await this.#deploy(operation);
        break;
      case "rollback":
        await this.#rollBack(operation);
        break;
      case "down":
      case "delete":
        await this.#remove(operation);
        break;
      case "stop":
      case "restart":
        await this.#stopOrRestart(operation.type);
        break;
      case "remove-source":
        await model.user.removeSource();
    }
    await model.checkSafety();
  }

  /** Runs a command, confirms its hazards if the user wants to, and repeats it after an interruption. */
  async #runWithRetries(
    { confirms, killAfterMs, repeats }: Pick<Deploy, "confirms" | "killAfterMs" | "repeats">,
    run: (attempt: AttemptOptions) => Promise<Outcome>,
  ): Promise<Outcome & { readonly wasKilled: boolean; readonly allow: readonly string[] }> {
    const model = this.#model;
    const allow: string[] = [];
    let wasKilled = false;
    let outdatedPreviews = 0;
    for (let confirmations = 0; ;) {
      const before = formatContainerIds(await model.containers());
      const outcome = await run({ allow, killAfterMs: wasKilled ? undefined : killAfterMs });
      await model.checkSafety();
      if (outcome.status === "killed" && !wasKilled) {
        wasKilled = true;
        model.running = undefined;
        if (repeats) continue;
      }
      // Retry once if the preview is out of date. This can happen after a kill: a deletion that the killed deploy
      // started may finish between the next deploy's preview and its apply.
      const isOutdated = wasKilled && outcome.output.includes("the preview is out of date");
      if (isOutdated && outdatedPreviews++ === 0) continue;
      if (outcome.hazards.length === 0) return { ...outcome, wasKilled, allow };
      const after = formatContainerIds(await model.containers());
      if (model.running !== undefined && after !== before)
        model.violations.report("changed-despite-hazard", `the containers were [${before}], and are [${after}]`);
      if (!confirms || this.#hasNameConflict) return { ...outcome, wasKilled, allow };
      if (confirmations++ === maxConfirmations) {
        model.violations.report("confirmation-ignored", outcome.output);
        return { ...outcome, wasKilled, allow };
      }
      allow.push(...outcome.hazards.filter((id) => !allow.includes(id)));
      model.recordConfirmedHazards(outcome);
    }
  }

  /** A rollback must behave like a deploy of the earlier files. */
  async #rollBack({ choice, ...options }: Rollback): Promise<void> {
    const model = this.#model;
    const earlierReleases = appliedReleases(await model.user.releases())
      .slice(1)
      .filter(({ number, outcome }) => outcome === "deployed" && this.#versionsByRelease?.has(number));
    const number = earlierReleases[choice % earlierReleases.length]?.number ?? 0;
    const version = this.#versionsByRelease?.get(number);
    if (version === undefined) return;
    // Remove the Git source first, because a rollback would pause the source and the model cannot represent a paused
    // source. Without the source, a release that came from Git is modelled as a deploy from the web console (the entry
    // point "route").
    await model.user.removeSource();
    model.hasRolledBack = true;
    model.project = { ...version.project, nameCounter: model.project.nameCounter };
    const entry = version.entryPoint === "git" ? "route" : version.entryPoint;
    const buildCount = model.cluster.simulated?.buildCount();
    await this.#deploy({ ...options, type: "deploy", entry }, number);
    if (model.cluster.simulated?.buildCount() !== buildCount)
      model.violations.report("rollback-builds", `the rollback to release ${number} has started a build`);
  }

  async #noteRelease(version: Version): Promise<void> {
    if (this.#versionsByRelease === undefined) return;
    const [newest] = appliedReleases(await this.#model.user.releases());
    if (newest === undefined) return;
    // `compose up`, `apply` and `rollback --timeout 0` return before the release has served.
    const isOnTrial = newest.outcome === "unfinished" && newest.onTrial?.length && newest.failure === undefined;
    const isAwaited = isOnTrial && (/(up|apply)$/.test(version.entryPoint) || newest.restores !== undefined);
    if (newest.outcome !== "deployed" && !isAwaited)
      this.#model.violations.report("command-fails", `the deploy succeeded, but its release is ${newest.outcome}`);
    this.#versionsByRelease.set(newest.number, version);
  }

  async #deploy(operation: Deploy, restoredRelease?: number): Promise<void> {
    const model = this.#model;
    const { project, user, history, violations, running } = model;
    const { entry, prunes } = operation;
    const version = { project, entryPoint: entry };
    if (entry === "git" && user.source === undefined) this.#sourceAdoptedExistingProject = history.attempts.length > 0;
    const canPrune = entry !== "git" || !this.#sourceAdoptedExistingProject;
    const risks = history.risksOf(version, prunes && canPrune);
    if (this.#hasNameConflict) risks.push("a similar name");
    const defects = this.#defectsOf(project);
    const lines = composeFile(project, model.settings).trim().split("\n");
    user.transcript.push(...lines.slice(1).map((line) => `    | ${line}`), `    risks: ${risks.join(", ") || "none"}`);
    const before = await model.containers();
    const belongsToSource = user.source !== undefined && entry !== "git" && running?.entryPoint === "git";
    const forgetAttempt = history.checkpoint();
    history.noteAttempt(version);
    model.deploying = project;
    // Always repeat an interrupted Git deploy, because the server resumes it after the restart anyway.
    const options = { ...operation, repeats: operation.repeats === true || entry === "git" };
    const outcome = await this.#runWithRetries(options, (attempt) =>
      restoredRelease === undefined
        ? user.deploy(project, entry, prunes, attempt)
        : user.rollBack(restoredRelease, prunes, attempt),
    );
    model.deploying = undefined;
    if (outcome.status === "killed") model.interruptedReleases.add(String(project.migration?.release));
    const wasStoppedByHazard = outcome.hazards.length > 0 && !outcome.wasKilled;
    if (wasStoppedByHazard) forgetAttempt();
    else model.running = undefined;
    if (entry !== "git" && model.hasConfirmed("owner")) await user.removeSource();

    if (outcome.status === "succeeded") {
      if (belongsToSource && !model.hasConfirmed("owner"))
        return violations.report("source-overwritten", `${entry} has changed the project without a question`);
      if (risks.length + defects.length === 0 && outcome.allow.length > 0 && !outcome.wasKilled)
        violations.report("safe-edit-rejected", `it needed ${outcome.allow.join(", ")}`);
      history.noteSuccess(version, outcome.prunes === true && canPrune);
      model.accepted = project;
      await this.#checkRunning(project, ["up", "-d", ...(outcome.prunes ? ["--remove-orphans"] : [])]);
      model.running = version;
      await this.#noteRelease(version);
      const unchanged = running?.entryPoint === entry ? unchangedServices(running.project, project) : [];
      const remainingIds = formatContainerIds(await model.containers()).split(" ");
      const replaced = before.filter(
        (one) => unchanged.includes(one.environment.SERVICE ?? "") && !remainingIds.includes(formatContainerIds([one])),
      );
      if (replaced.length > 0) violations.report("needless-restart", formatContainerIds(replaced));
      return;
    }
    // After an interruption, the user keeps the edits if they have no defects, because they may be partly deployed
    // already. In all other cases, the user reverts them.
    const keepsEdits = outcome.status === "killed" && defects.length === 0;
    if (keepsEdits) model.accepted = project;
    model.project = { ...model.accepted, nameCounter: project.nameCounter };
    if (outcome.status === "killed") return;
    if (defects.join() === "build" && risks.length === 0 && !outcome.wasKilled)
      await this.#checkFailedBuild(running && formatContainerIds(before));
    if (risks.length + defects.length === 0) violations.report("safe-edit-rejected", outcome.output);
    else if (risks.length === 0 && !wasStoppedByHazard && running !== undefined)
      await this.#checkFailedDeploy(project, running.project);
  }

  /**
   * Returns the project's defects: reasons why a deploy is expected to fail. "fails" is a failing migration job, and
   * "slow" is a migration job that outlasts Wherry's timeout.
   */
  #defectsOf(project: Project): string[] {
    const { markers } = this.#model;
    const isExternalVolumeMissing = Object.values(project.volumes).some(
      ({ originalKey, isExternal }) => isExternal && !markers.has(`volume:${originalKey}`),
    );
    return [
      ...(project.services.some(failsToBuild) ? ["build"] : []),
      ...(project.services.some(({ image, build }) => !build && image === "missing:1") ? ["image"] : []),
      ...(isExternalVolumeMissing ? ["external volume"] : []),
      ...(project.migration && project.migration.outcome !== "succeeds" ? [project.migration.outcome] : []),
    ];
  }

  /**
   * Checks that a failed build changed no container and is listed as a release. `idsBefore` is undefined if containers
   * were still starting or stopping before the deploy.
   */
  async #checkFailedBuild(idsBefore: string | undefined): Promise<void> {
    const model = this.#model;
    const ids = formatContainerIds(await model.containers());
    if (idsBefore !== undefined && ids !== idsBefore)
      model.violations.report("changed-by-failed-build", `the containers were [${idsBefore}], and are [${ids}]`);
    const [newest] = await model.user.releases();
    if (!newest?.isFailedBuild)
      model.violations.report("failed-build-unlisted", `the newest release is ${newest?.outcome ?? "missing"}`);
  }

  async #checkFailedDeploy(project: Project, previous: Project): Promise<void> {
    const model = this.#model;
    const defects = this.#defectsOf(project).join();
    if (defects === "image") {
      const names = (await model.containers()).map(({ environment }) => environment.SERVICE);
      const isKept = (name: string) => project.services.some((service) => service.name === name);
      const stoppedService = previous.services.find(({ name }) => isKept(name) && !names.includes(name));
      if (stoppedService !== undefined) model.violations.report("taken-down", `${stoppedService.name} no longer runs`);
    }
    if (defects !== "fails") return;
    const services = [...project.services, ...model.history.orphansOf(project)];
    // Ignore loopback ports, because they belong to the old pod, which keeps running until the migration succeeds.
    const externallyPublishedPorts = async () =>
      new Map([...(await model.publishedEndpoints())].filter(([key]) => !/^loopback/.test(key)));
    await model.eventually("still-published", async () =>
      findUnexpectedEndpoint(services, await externallyPublishedPorts()),
    );
  }

  async #checkRunning(project: Project, composeArgv: readonly string[]): Promise<void> {
    const model = this.#model;
    const compose = this.#composeComparison;
    const paths = project.services.flatMap((service) => [...dataIdsByPath(project, service).keys()]);
    const confirmedLossPaths = paths.filter((path) => model.hasConfirmed("data", path));
    const [isComparable] = await Promise.all([compose?.run(project, composeArgv), model.checkRunning(project)]);
    if (model.violations.hasFatalViolation) return;
    if (isComparable) {
      await compose?.compareMarkers(project, (path) => confirmedLossPaths.includes(path));
      await compose?.comparePorts(project);
    }
    await compose?.copyMarkers(project);
  }

  async #remove(operation: Removal): Promise<void> {
    const model = this.#model;
    const { user, markers, running, accepted: project } = model;
    const isExpectedToWork = running !== undefined && running.entryPoint !== "git" && !this.#hasNameConflict;
    const isExternal = (dataId: string) =>
      Object.values(project.volumes).some((volume) => volume.isExternal && dataId === `volume:${volume.originalKey}`);
    // `--volumes` deletes volumes but not bind mounts. A bind mount's data is sure to survive only if every deploy ran
    // on the node itself, because a deploy from another host converts the bind mount to a volume.
    const wasAlwaysDeployedOnNode = model.history.attempts.every(({ entryPoint }) => isOnNode(entryPoint));
    const survivesRemoval = (dataId: string) =>
      isExternal(dataId) ||
      dataId === `volume:${sharedVolumeKey}` ||
      (wasAlwaysDeployedOnNode && dataId.startsWith("bind"));
    const isGone = (dataId: string, isInComposeFile: boolean) =>
      operation.volumes ? !survivesRemoval(dataId) : dataId.startsWith("anonymous") && isInComposeFile;
    const outcome = await this.#runWithRetries(operation, async (attempt) => {
      const result = await user.remove(project, operation, attempt);
      if (result.hazards.length === 0) markers.forget(isGone);
      return result;
    });
    if (outcome.hazards.length === 0) {
      model.running = undefined;
      model.forgetPasswords();
    }
    if (outcome.status === "failed" && isExpectedToWork && outcome.hazards.length === 0)
      model.violations.report("command-fails", outcome.output);
    if (outcome.status === "killed" || outcome.status === "succeeded")
      await this.#composeComparison?.run(project, [
        "down",
        "--remove-orphans",
        ...(operation.volumes ? ["--volumes"] : []),
      ]);
    if (outcome.status !== "succeeded") return;
    // Remove the source, because it would otherwise deploy the project again when the server restarts.
    await user.removeSource();
    model.history.noteAllRemoved();
    if (!operation.skipsWaitForStop) await model.checkNoOtherServiceRuns([]);
  }

  async #stopOrRestart(command: "stop" | "restart"): Promise<void> {
    const model = this.#model;
    const { running, accepted: project } = model;
    // A restart would run the slow migration again.
    if (command === "restart" && project.migration?.outcome === "slow") return;
    const { status, output } = await model.user.run(project, ["compose", command]);
    model.running = undefined;
    if (running === undefined) return;
    if (status !== "succeeded") {
      if (running.entryPoint !== "git" && !this.#hasNameConflict) model.violations.report("command-fails", output);
    } else if (command === "restart") {
      await this.#checkRunning(project, [command]);
      model.running = running;
    } else {
      await this.#composeComparison?.run(project, [command]);
      await model.checkNoOtherServiceRuns(model.history.orphansOf(project).map(({ name }) => name));
    }
  }
}
