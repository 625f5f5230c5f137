/** Generates a deploy test from a seed: a Compose project, and a random sequence of edits and commands. */
import { SeededRandom } from "../../random.ts";
import {
  applyEdit,
  type Edit,
  type EditName,
  newMountSource,
  newService,
  type StorageKind,
  storageKinds,
} from "./edits.ts";
import { type Project, sharedVolumeKey } from "./project.ts";

/**
 * The ways to deploy a project. "up" is `wherry compose up`, and "laptop-" commands run on a host other than the node.
 * "route" is the HTTP API that the web console uses.
 */
export const entryPoints = ["up", "laptop-up", "apply", "laptop-apply", "route", "git"] as const;
/** Projects with builds use `wherry deploy` instead of `apply`. */
const buildEntryPoints: Partial<Record<EntryPoint, EntryPoint>> = { apply: "deploy", "laptop-apply": "laptop-deploy" };
export type EntryPoint = (typeof entryPoints)[number] | "deploy" | "laptop-deploy";

/**
 * Whether the deploy command runs on the node. If so, a bind mount uses the project's directory directly. Otherwise,
 * the bind mount becomes a copy of the files or a PersistentVolumeClaim.
 */
export const isOnNode = (entry: EntryPoint) => ["up", "apply", "deploy"].includes(entry);

export interface Setup {
  /** The kind of storage that the service db mounts at /data. */
  readonly storage: StorageKind | "none";
  /** Whether the image of the service db declares a Dockerfile VOLUME. */
  readonly hasImageVolume: boolean;
  /** Which service has a published port. */
  readonly port: "db" | "web" | "none";
  readonly hasRoute: boolean;
  /** The services that the cluster builds. */
  readonly built?: "web" | "db" | "both";
  /**
   * The command that deploys a second project (the "neighbour") before the test starts. If the value starts with
   * "similar-", the two projects get nearly the same name, such as "my_shop" and "my-shop".
   */
  readonly neighbour: "none" | "up" | "apply" | "similar-up" | "similar-apply";
}

export interface Deploy {
  readonly type: "deploy";
  readonly entry: EntryPoint;
  readonly prunes: boolean;
  /** Whether the user confirms the risks ("hazards") that Wherry reports. If not, the user reverts the edits. */
  readonly confirms: boolean;
  /**
   * Interrupts the deploy after this time by killing the CLI. For "route" and "git" deploys, kills the server instead.
   */
  readonly killAfterMs?: number;
  /** Whether the user repeats an interrupted deploy. */
  readonly repeats?: boolean;
}

export interface Removal {
  readonly type: "down" | "delete";
  /** Whether to pass `--volumes`, which also deletes the data. */
  readonly volumes: boolean;
  readonly confirms: boolean;
  /** Whether the next command follows at once, even if containers are still stopping. */
  readonly skipsWaitForStop: boolean;
  readonly killAfterMs?: number;
}

/** Restores an earlier release. `choice` is a random number that selects the release. */
export interface Rollback extends Omit<Deploy, "type" | "entry"> {
  readonly type: "rollback";
  readonly choice: number;
}

/** "remove-source" makes the server stop deploying the project from Git. */
export type Operation = Edit | Deploy | Rollback | Removal | { readonly type: "stop" | "restart" | "remove-source" };

export interface Plan {
  readonly setup: Setup;
  readonly operations: readonly Operation[];
}

export interface PlanLimits {
  /** The number of deploys after the first. */
  readonly deploys?: number;
  /**
   * True if the plan runs on a real cluster. The plan then omits slow steps. It also omits the neighbour project,
   * because several tests share that cluster.
   */
  readonly isRealCluster?: boolean;
}

type NonBuildEdit = Exclude<EditName, "code" | "break-build">;

const editWeights: Readonly<Record<NonBuildEdit, number>> = {
  "rename-service": 4,
  "add-service": 1,
  "remove-service": 1,
  image: 1,
  "mistype-image": 1,
  scale: 2,
  "add-mount": 2,
  "mount-existing": 1,
  "mount-shared": 1,
  "remove-mount": 1,
  "replace-mount": 2,
  "rename-volume-key": 2,
  "mark-external": 1,
  "list-image-volume": 2,
  "add-file": 3,
  "add-port": 1,
  "remove-port": 1,
  "change-port": 2,
  "move-port": 1,
  route: 1,
  login: 2,
  variable: 1,
  "change-password": 1,
  "unset-password": 1,
  release: 1,
  "slow-release": 1,
  "failing-release": 2,
};

export function generatePlan(seed: number, { deploys, isRealCluster = false }: PlanLimits = {}): Plan {
  const random = new SeededRandom(seed ^ 0x646570);
  const hasNeighbour = random.chance(0.25) && !isRealCluster;
  const setup: Setup = {
    storage: random.pick(["none", "volume", "bind", ...storageKinds]),
    hasImageVolume: random.chance(0.4),
    port: random.pick(["db", "web", "web", "none"]),
    hasRoute: random.chance(0.5),
    neighbour: hasNeighbour ? random.pick(["up", "up", "apply", "similar-up", "similar-apply"]) : "none",
  };
  const isPossible = (name: string) =>
    name === "mount-shared" ? hasNeighbour : !(isRealCluster && name === "slow-release");
  // Each seed uses only a random subset of the edit types. With fewer types to pick from, any given combination of them
  // is more likely to occur.
  const [firstEdit = "rename-service", ...otherEdits] = (Object.keys(editWeights) as NonBuildEdit[])
    .filter((name) => isPossible(name) && random.chance(0.4))
    .flatMap((name) => Array<EditName>(editWeights[name]).fill(name));
  // The project after all edits so far, assuming that every valid edit is accepted.
  let project = initialProject(setup);
  const randomEdit = (): Edit[] => {
    for (let tries = 0; tries < 5; tries++) {
      const choices = { service: random.pick([0, 0, 1, 2]), choice: random.below(60) };
      const drawn: Edit = { type: "edit", change: random.pick([firstEdit, ...otherEdits]), ...choices };
      const next = applyEdit(project, drawn);
      if (JSON.stringify(next) === JSON.stringify(project)) continue;
      if (drawn.change !== "mistype-image") project = next;
      return [drawn];
    }
    return [];
  };
  const usualEntryPoint = random.pick<EntryPoint>(["up", "git", ...entryPoints]);
  const otherEntryPoint = random.chance(0.5) ? usualEntryPoint : random.pick(entryPoints);
  const interruption = () => (random.chance(0.2) ? { killAfterMs: Math.round(4 * 1000 ** random.fraction()) } : {});
  const deploy = (entry: EntryPoint): Deploy => {
    const kill = interruption();
    // On a real cluster, each deploy's result is compared with Docker Compose. A declined deploy has no result, so
    // confirm more often there.
    const choices = { prunes: random.chance(0.5), confirms: random.chance(isRealCluster ? 0.85 : 0.6) };
    return { type: "deploy", entry, ...choices, ...kill, ...(kill.killAfterMs ? { repeats: random.chance(0.6) } : {}) };
  };
  const randomCommand = (): Operation => {
    const type = random.pick(["down", "down", "delete", "delete", "stop", "restart"] as const);
    if (usualEntryPoint === "git" && random.chance(0.6)) return { type: "remove-source" };
    if (type === "stop" || type === "restart") return { type };
    const choices = { volumes: random.chance(0.3), confirms: random.chance(0.6), skipsWaitForStop: random.chance(0.5) };
    return { type, ...choices, ...interruption() };
  };
  const operations: Operation[] = [
    { type: "deploy", entry: usualEntryPoint, prunes: random.chance(0.5), confirms: true },
  ];
  for (let deploysLeft = deploys ?? random.between(3, 6); deploysLeft > 0; deploysLeft--) {
    if (random.chance(0.3)) operations.push(randomCommand());
    operations.push(...Array.from({ length: random.pick([0, 1, 1, 1, 2, 2, 3]) }, randomEdit).flat());
    operations.push(deploy(random.chance(0.35) ? otherEntryPoint : usualEntryPoint));
  }
  if (!isRealCluster && random.chance(0.4)) {
    const positions = operations.flatMap(({ type }, index) => (type === "deploy" && index > 0 ? index + 1 : []));
    const { type: _type, entry: _entry, ...options } = deploy(usualEntryPoint);
    const rollback: Rollback = { type: "rollback", ...options, choice: random.below(60) };
    operations.splice(positions[random.below(positions.length || 1)] ?? operations.length, 0, rollback);
  }
  return !isRealCluster && seed % 2 === 0 ? withBuilds({ setup, operations }, random) : { setup, operations };
}

/** Makes the cluster build some services, and edits their source code before some deploys. */
function withBuilds({ setup, operations }: Plan, random: SeededRandom): Plan {
  const withCodeEdit = (operation: Operation): Operation[] => {
    if (operation.type !== "deploy") return [operation];
    const deploy = { ...operation, entry: buildEntryPoints[operation.entry] ?? operation.entry };
    if (random.chance(0.4)) return [deploy];
    const change = random.chance(0.3) ? "break-build" : "code";
    return [{ type: "edit", change, service: 0, choice: random.below(60) }, deploy];
  };
  return {
    setup: { ...setup, built: random.pick(["web", "db", "both"]) },
    operations: operations.flatMap(withCodeEdit),
  };
}

const emptyProject = (): Project => ({
  services: [],
  volumes: {},
  directories: {},
  password: "secret",
  nameCounter: 0,
});

export function initialProject({ storage, hasImageVolume, port, hasRoute, built }: Setup): Project {
  const project = emptyProject();
  const db = newService(0, "db");
  const web = newService(1, "web");
  db.usesPassword = true;
  if (storage !== "none") db.mounts["/data"] = newMountSource(project, storage);
  if (hasImageVolume) db.image = "store:1";
  if (port !== "none") ({ db, web })[port].ports.push({ offset: 0, isLoopback: false });
  if (hasRoute) web.route = { host: "site1", hasLogin: false };
  for (const service of [db, web])
    if (built === "both" || built === service.name) service.build = { code: 0, isBroken: false };
  return { ...project, services: [db, web] };
}

export function neighbourProject(): Project {
  const service = newService(0, "blog");
  service.mounts["/data"] = { type: "volume", key: sharedVolumeKey };
  const volumes = { [sharedVolumeKey]: { originalKey: sharedVolumeKey, hasCustomName: true, isExternal: false } };
  return { ...emptyProject(), services: [service], volumes };
}
