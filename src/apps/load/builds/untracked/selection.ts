/** Chooses the untracked files that an app's builds get, and records them. See ../DESIGN.md. */
import { posix } from "node:path";
import { describeError } from "../../../../env/log.ts";
import { isNotFound } from "../../../../kinds/meta/status_error.ts";
import { type Note, noteOf } from "../../../../wherry_api/deploy/note.ts";
import { BuildFailed } from "../../../builds/protocol.ts";
import type { ServiceBuild } from "../../../compose/pods/service_builds.ts";
import type { DeployContext } from "../../../model/api/context.ts";
import type { Hazard } from "../../../model/objects/hazard.ts";
import { currentUser } from "../../../model/record/current_user.ts";
import { readRecord } from "../../../model/record/store.ts";
import type { ProjectRef } from "../../../model/settings/saved.ts";
import type { BuildFiles } from "../files/build_files.ts";
import { type LocalContext, localContextsOf } from "../files/prepare.ts";
import { answeredPath, type Deployer, decide, type Question, type UntrackedPath } from "./decide.ts";
import { type AppState, examineImage, type LastBuild, recordedBuild, runningImageOf } from "./last_build.ts";
import { hazardsOf, includingId, namesOf, parseAnswer, parseAnswers, replacePrefix } from "./questions.ts";
import { addToHistory, imageKey, readHistory, type StoredAnswer } from "./stored.ts";
import { type Checkout, surveyContext, type UntrackedEntry, wouldRead } from "./survey.ts";

export interface SelectionRequest {
  readonly app: ProjectRef;
  readonly builds: readonly Pick<ServiceBuild, "service" | "build">[];
  readonly files: BuildFiles;
  readonly checkout: Checkout;
  readonly deployer: Deployer;
  /** Set if the app's saved files are deployed again, perhaps edited. Has their absolute paths. */
  readonly savedFiles?: readonly string[] | undefined;
}

export interface Selection {
  /** The open questions. Nothing may be built until the user has accepted each, or has chosen its alternative. */
  readonly hazards: readonly Hazard[];
  /** The paths that `hazards` are about. */
  readonly questions: readonly Question[];
  /** The untracked paths that an earlier stage or a bind mount may read, as a front end's build does. */
  readonly pathsOfBuildSteps: readonly string[];
  /** The values of `--allow` that are about these builds. */
  readonly usedAllow: readonly string[];
  /** The project's files without those that are left out. */
  readonly files: BuildFiles;
  isLeftOut(absolutePath: string): boolean;
  /** Whether the builds would read any untracked path, or the last ones have. */
  readonly hasUntracked: boolean;
  readonly notes: readonly Note[];
  /** Says what a failed build has lacked. */
  failureHint(service: string): string | undefined;
  /** Stores the answers, and what the images, by service, were built with. An open question counts as accepted. */
  save(images: Readonly<Record<string, { readonly image: string }>>): Promise<void>;
}

interface SurveyedService {
  readonly service: string;
  readonly entries: readonly UntrackedEntry[];
  readonly present: readonly UntrackedPath[];
  readonly missing: readonly UntrackedPath[];
  /** Undefined if it is unknown. */
  readonly last: LastBuild | undefined;
}

const unique = (units: readonly UntrackedPath[]) => [...new Map(units.map((one) => [one.path, one])).values()];

/** Reads the checkout and the app, and changes nothing. The result selects the files for the values of `--allow`. */
export async function surveyBuilds(
  context: DeployContext,
  given: SelectionRequest,
): Promise<(allow: readonly string[]) => Selection> {
  const { api } = context;
  const { app } = given;
  let request = given;
  const services: SurveyedService[] = [];
  let state: AppState | undefined;
  const surveys = new Map<string, Promise<UntrackedEntry[]>>();
  for (const { service, build } of request.builds) {
    // The build reports its own problems.
    const contexts = await localContextsOf(request.files, build).catch(ignoreBuildFailure);
    if (contexts === undefined || contexts.length === 0) continue;
    if (state === undefined) {
      state = {
        namespace: app.namespace,
        record: await readRecord(api, { type: "compose", name: app.name, namespace: app.namespace }),
        history: await readHistory(api, app),
      };
      request = { ...given, checkout: withEnvFiles(given.checkout, state.history.envFiles) };
    }
    const key = JSON.stringify(build);
    surveys.set(key, surveys.get(key) ?? surveyContexts(request.checkout, contexts));
    const entries = await surveys.get(key)?.catch(ignoreBuildFailure);
    if (entries === undefined) continue;
    const present = unique(entries.flatMap(({ unit, matters }) => (matters ? unit : [])));
    const last = await findLastBuild(context, request, state, service, contexts);
    const missing: UntrackedPath[] = [];
    for (const unit of last?.included ?? [])
      if (!present.some(({ path }) => path === unit.path) && (await isMissing(request, contexts, unit)))
        missing.push(unit);
    services.push({ service, entries, present, missing, last });
  }
  const hasUntracked = services.some(({ present, missing }) => present.length + missing.length > 0);
  const user = hasUntracked ? await currentUser(api) : "";
  const { answers = [], builds = [] } = state?.history ?? {};
  const leftOutBefore = new Set(builds.flatMap(({ leftOut }) => leftOut));
  return (allow) => select(context, request, { services, user, answers, leftOutBefore }, allow);
}

const withEnvFiles = (checkout: Checkout, paths: readonly string[]): Checkout => ({
  ...checkout,
  envFiles: [...checkout.envFiles, ...paths.map((path) => posix.join(checkout.directory, path))],
});

function ignoreBuildFailure(error: unknown): undefined {
  if (error instanceof BuildFailed) return undefined;
  throw error;
}

async function surveyContexts(checkout: Checkout, contexts: readonly LocalContext[]): Promise<UntrackedEntry[]> {
  return (await Promise.all(contexts.map((one) => surveyContext(checkout, one)))).flat();
}

async function findLastBuild(
  context: DeployContext,
  { checkout, savedFiles }: SelectionRequest,
  state: AppState,
  service: string,
  contexts: readonly LocalContext[],
): Promise<LastBuild | undefined> {
  const recorded = recordedBuild(state, service);
  const image = runningImageOf(state, service);
  const [main] = contexts;
  // An unrecorded build of saved files had all of them.
  if (recorded !== undefined || image === undefined || main === undefined || savedFiles !== undefined) return recorded;
  if (main.sources.length === 0) return { included: [], leftOut: [] };
  return examineImage(context, state.namespace, image, checkout, main);
}

/** Whether the build lacks a path by accident, and not because the project has stopped using it or tracks it now. */
async function isMissing(
  { checkout, files, deployer, savedFiles }: SelectionRequest,
  contexts: readonly LocalContext[],
  { path, isEnvFile }: UntrackedPath,
): Promise<boolean> {
  const file = posix.join(checkout.directory, path);
  if (savedFiles !== undefined && !savedFiles.some((one) => `${one}/`.startsWith(`${file}/`))) return false;
  const isRead = (evenIfExcluded: boolean) => contexts.some((one) => wouldRead(one, file, evenIfExcluded));
  // Only the last deployer's Git may have ignored the path, as with a global ignore file.
  if ((await files.kindOf(file)) === undefined) return isRead(isEnvFile);
  if (!isEnvFile) return isRead(false) && ((await checkout.git.has(file)) || checkout.git.coversAllOf(file));
  // An owner who has the file and lists it in .dockerignore has answered.
  return deployer !== "owner" && isRead(true) && !isRead(false);
}

interface Survey {
  readonly services: readonly SurveyedService[];
  readonly user: string;
  readonly answers: readonly StoredAnswer[];
  /** The paths that any recorded build has left out. */
  readonly leftOutBefore: ReadonlySet<string>;
}

function select(
  context: DeployContext,
  request: SelectionRequest,
  { services, user, answers, leftOutBefore }: Survey,
  allow: readonly string[],
): Selection {
  const { app, deployer, checkout, savedFiles = [] } = request;
  const isColleague = deployer === "colleague";
  const present = unique(services.flatMap((one) => one.present));
  const missing = unique(services.flatMap((one) => one.missing));
  const ownAnswers = answers.filter((one) => one.user === (isColleague ? user : undefined));
  const { gitProblem } = checkout.git;
  const lastPaths = new Set(services.flatMap(({ last }) => last?.included ?? []).map(({ path }) => path));
  const unknownPaths = new Set(services.flatMap((one) => unknownInLastBuild(one, gitProblem)).map(({ path }) => path));
  const namedPaths = new Set(
    services.flatMap(({ entries }) => entries.flatMap((one) => (one.isNamed ? one.unit.path : []))),
  );
  const savedPaths = new Set(savedFiles.flatMap((file) => selfAndAncestors(posix.relative(checkout.directory, file))));
  const given = parseAnswers(allow);
  const wasOfColleague = services.find(({ last }) => last !== undefined)?.last?.isOfColleague;
  const { includes, questions } = decide({
    deployer,
    present,
    missing,
    given,
    wasOfColleague,
    remembered: new Map(ownAnswers.map(({ path, isIncluded }) => [path, isIncluded])),
    wasInLastBuild: (path) => lastPaths.has(path) || (unknownPaths.has(path) ? undefined : false),
    isNamed: (path) => namedPaths.has(path),
    isSaved: (path) => savedPaths.has(path),
  });
  const hazards = hazardsOf(questions, gitProblem);
  const usedPaths = new Set([...present, ...missing].map((unit) => answeredPath(given, unit)));
  const usedAllow = allow.filter((id) => parseAnswer(id).some(({ path }) => usedPaths.has(path)));
  const leftOutFiles = new Set(
    services.flatMap(({ entries }) => entries.flatMap((one) => (includes(one.unit) ? [] : one.file))),
  );
  // An env file that enters the build needs its directories.
  for (const { entries } of services)
    for (const { file, unit } of entries)
      if (unit.isEnvFile && includes(unit)) for (const one of selfAndAncestors(file)) leftOutFiles.delete(one);
  const isLeftOut = (file: string) => leftOutFiles.has(file);
  const leftOutOf = (one: SurveyedService) => one.present.flatMap((unit) => (includes(unit) ? [] : unit.path));
  const leftOutText = (paths: readonly string[]) =>
    `${namesOf(paths)}, which Git does not track. To build with ${paths[0]}, add --allow ${includingId(paths[0] ?? "", isColleague)}`;
  // People who deploy in turn have other files, so the last build alone does not show what is new.
  const isNewlyLeftOut = (path: string) => lastPaths.has(path) || !leftOutBefore.has(path);
  const newlyLeftOut = new Set(services.flatMap(leftOutOf).filter(isNewlyLeftOut));
  const dropped = missing.flatMap(({ path, isEnvFile }) => (isColleague || isEnvFile ? path : []));
  const notes: Note[] = [];
  if (newlyLeftOut.size > 0) notes.push(noteOf`LeftOutOfBuild: the build leaves out ${leftOutText([...newlyLeftOut])}`);
  if (dropped.length > 0 && hazards.length === 0)
    notes.push(noteOf`DroppedFromBuild: the build lacks ${namesOf(dropped)}, which the last one had`);
  const envPaths = new Set([...present, ...missing].flatMap(({ path, isEnvFile }) => (isEnvFile ? path : [])));
  const presentPaths = new Set(present.map(({ path }) => path));
  return {
    hazards,
    questions,
    pathsOfBuildSteps: services.flatMap(({ entries }) =>
      entries.flatMap((one) => (one.leavesNoLayer ? one.unit.path : [])),
    ),
    usedAllow,
    files: leftOutFiles.size === 0 ? request.files : withoutFiles(request.files, isLeftOut),
    isLeftOut,
    hasUntracked: present.length + missing.length > 0,
    notes,
    failureHint(service) {
      const paths = services.filter((one) => one.service === service).flatMap(leftOutOf);
      return paths.length === 0 ? undefined : `The build had no ${leftOutText(paths)}`;
    },
    async save(images) {
      const builds = services.flatMap((one) => {
        const image = images[one.service]?.image;
        const included = one.present.filter(includes);
        const isOfColleague = isColleague || (savedFiles.length > 0 && wasOfColleague === true);
        if (image === undefined) return [];
        return { service: one.service, image: imageKey(image), isOfColleague, included, leftOut: leftOutOf(one) };
      });
      const accepted = [...usedAllow, ...hazards.map(({ id }) => id)];
      const added = accepted.flatMap((id) => answersToStore(id, { user, isColleague, envPaths, presentPaths }));
      const envFiles = checkout.envFiles.map((file) => posix.relative(checkout.directory, file));
      if (builds.length + added.length === 0) return;
      await addToHistory(context.api, app, { builds, answers: added, envFiles }).catch((error: unknown) =>
        // A build that has failed early has not created the namespace.
        added.length === 0 || isNotFound(error)
          ? undefined
          : context.report(
              noteOf`AnswerNotSaved: the next build will ask again about its files: ${describeError(error)}`,
            ),
      );
    },
  };
}

/** Returns the present paths of which nobody knows whether the service's last build had them. */
function unknownInLastBuild({ last, present, entries }: SurveyedService, gitProblem: string | undefined) {
  if (last === undefined) return present;
  const isExamined = last.isOfColleague === undefined;
  // If Git does not answer, an env file may be a tracked one, which no record lists.
  return entries.flatMap(({ unit, leavesNoLayer }) =>
    (isExamined && leavesNoLayer) || (gitProblem !== undefined && unit.isEnvFile) ? unit : [],
  );
}

interface Answerer {
  readonly user: string;
  readonly isColleague: boolean;
  readonly envPaths: ReadonlySet<string>;
  readonly presentPaths: ReadonlySet<string>;
}

/** The owner's command can answer for their agent too, because an agent hands its questions to the person. */
function answersToStore(id: string, { user, isColleague, envPaths, presentPaths }: Answerer): StoredAnswer[] {
  return parseAnswer(id).flatMap((answer) => {
    const isEnvFile = envPaths.has(answer.path);
    const hasPath = [...presentPaths].some((path) => answer.path === "." || `${path}/`.startsWith(`${answer.path}/`));
    const isForApp = !isColleague && (isEnvFile || hasPath);
    const isForUser = isColleague || id.startsWith(replacePrefix) || (!isEnvFile && !answer.isIncluded);
    return [...(isForApp ? [answer] : []), ...(isForUser ? [{ user, ...answer }] : [])];
  });
}

const selfAndAncestors = (path: string): string[] => [
  path,
  ...[...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index)),
];

function withoutFiles(files: BuildFiles, isLeftOut: (file: string) => boolean): BuildFiles {
  return {
    repository: files.repository,
    kindOf: (path) => files.kindOf(path),
    readFile: (path) => files.readFile(path),
    async *walk(directory, shouldEnter) {
      const isKept = (path: string) =>
        path === "" || !selfAndAncestors(path).some((one) => isLeftOut(posix.resolve("/", directory, one)));
      for await (const entry of files.walk(directory, (path) => isKept(path) && shouldEnter(path)))
        if (isKept(entry.path)) yield entry;
    },
  };
}
