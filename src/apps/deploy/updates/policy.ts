/** How an app is updated: whether its deploys are rehearsed, and whether it follows its tags on a schedule. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { isEverDue, parseSchedule } from "../../../kinds/batch/cron_schedule.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { egressProblem } from "../../../wherry_api/storage/fork_egress.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import type { Bundle } from "../bundle.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { findFork } from "../fork/find.ts";
import { deploymentIdOf } from "../plan/comparison.ts";
import { readMarks, updateMarks } from "../record/marks.ts";
import type { DeploymentId } from "../record/record.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../record/store.ts";
import { writablePathsOf } from "../rehearsal/plan.ts";
import type { PolicyChange } from "../route/protocol.ts";
import { readUpdates, writeUpdates } from "./store.ts";

export interface Policy {
  /** Whether this deploy is rehearsed. */
  readonly rehearses: boolean;
  readonly allowEgress: readonly string[];
  /** What a preview says about it. */
  readonly notes: readonly string[];
  /** Stores the choices for every entry point. Does nothing if the app has no record. */
  save(): Promise<void>;
}

/** Changes nothing. Throws DeployError if the change is invalid, or if the caller may not deploy with it. */
export async function resolvePolicy(
  context: DeployContext,
  bundle: Bundle,
  change: PolicyChange = {},
): Promise<Policy> {
  const id = deploymentIdOf(bundle);
  if (id !== undefined) return resolveFor(context, id, bundle, change);
  if (change.rehearse || change.autoUpdate || change.allowEgress?.length)
    throw new DeployError("manifests need a name to be rehearsed: give them one");
  return { rehearses: false, allowEgress: [], notes: [], save: async () => {} };
}

/** Changes the policy of a deployed app, without a deploy. */
export const changePolicy = async (context: DeployContext, id: DeploymentId, change: PolicyChange): Promise<void> =>
  (await resolveFor(context, id, { services: [] }, { ...change, skipRehearsal: true })).save();

const refusal = (cause: string) => new DeployError(`nothing was changed, because ${cause}`);

async function resolveFor(
  context: DeployContext,
  id: DeploymentId,
  { services, withMovedTag = [] }: Pick<Bundle, "services" | "withMovedTag">,
  change: PolicyChange,
): Promise<Policy> {
  const { api, clock, unattended } = context;
  const [{ rehearses: wasOn = false }, saved] = await Promise.all([readMarks(api, id), readUpdates(api, id)]);
  const { rehearse: isOn = wasOn, allowEgress = saved?.allowEgress ?? [], autoUpdate = saved?.schedule } = change;
  const schedule = autoUpdate === false ? undefined : autoUpdate;
  // An automatic update may have rejected the image.
  const isUpdate = schedule !== undefined && withMovedTag.length > 0;
  const rehearses = (isOn || isUpdate || unattended !== undefined) && !change.skipRehearsal;
  const [setsSchedule, setsEgress] = [schedule !== saved?.schedule, !equalJson(allowEgress, saved?.allowEgress ?? [])];
  const forAdministrators = [
    setsSchedule && "only administrators can change automatic updates",
    setsEgress && "only administrators can change what a rehearsal may reach",
    isOn && !wasOn && "only administrators can turn on rehearsals: they back up the cluster, and create a namespace",
    rehearses &&
      `${isOn ? "deploys" : "newer images"} of ${id.name} are rehearsed, and only administrators can rehearse. Ask one to deploy it, or deploy it untried with --skip-rehearsal`,
  ].find(Boolean);
  if (forAdministrators && !unattended && !(await isAdministrator(api))) throw refusal(forAdministrators);
  checkPolicyValues(change);
  if (setsEgress && allowEgress.length > 0 && !isOn && schedule === undefined)
    throw refusal("--allow-egress applies only to a rehearsal: add --rehearse or --auto-update");
  if (setsSchedule && schedule !== undefined) await requireUpdatable(api, id, services);
  const note = rehearses
    ? `changes to ${id.name} are tried on a copy first. To skip that once, use --skip-rehearsal`
    : isOn
      ? `this deploy of ${id.name} is not rehearsed. The next one is`
      : `deploys of ${id.name} are no longer rehearsed`;
  const save = async () => {
    if (isOn !== wasOn) await updateMarks(api, id, { rehearses: isOn }).catch(ignoreForbiddenOrNotFound);
    const record = setsSchedule || setsEgress ? await readRecord(api, id) : undefined;
    if (record === undefined) return;
    const timing = { schedule, dueAfter: rfc3339(clock.now()), obstacle: undefined };
    // A rehearsal may have failed only for what it could not reach.
    const retry = { tried: undefined, ...(saved?.failure?.production === "unchanged" && { failure: undefined }) };
    await writeUpdates(api, id, {
      allowEgress: [...allowEgress],
      ...(setsEgress && retry),
      ...(setsSchedule && timing),
    });
    const built = record.services.filter(({ image, isRemoved }) => !isRemoved && image?.startsWith(builtImagePrefix));
    if (setsSchedule) await context.report({ type: "note", text: scheduleNote(id, schedule, built) });
  };
  return { rehearses, allowEgress, notes: isOn || wasOn ? [note] : [], save };
}

function scheduleNote({ name }: DeploymentId, schedule: string | undefined, built: readonly { name: string }[]) {
  if (schedule === undefined) return `${name} is no longer updated automatically`;
  const note = `${name} is checked for newer images on the schedule "${schedule}", and each update is rehearsed`;
  if (built.length === 0) return note;
  return `${note}. Automatic updates build nothing, so they cannot update ${built.map((one) => one.name).join(", ")}: use wherry deploy --pull for that`;
}

/** Throws DeployError if a value is malformed. */
export function checkPolicyValues({ autoUpdate, allowEgress }: PolicyChange): void {
  const egress = egressProblem(allowEgress);
  if (egress !== undefined) throw new DeployError(`--allow-egress: ${egress}`);
  if (typeof autoUpdate !== "string") return;
  const parsed = parseSchedule(autoUpdate);
  const problem = typeof parsed === "string" ? parsed : !isEverDue(parsed.times) && "that date does not exist";
  if (problem)
    throw new DeployError(
      `--auto-update ${JSON.stringify(autoUpdate)} is not a valid schedule: ${problem}. Use a cron expression, such as "0 4 * * *" or @weekly`,
    );
}

async function requireUpdatable(api: RestClient, id: DeploymentId, services: Bundle["services"]): Promise<void> {
  if (id.type !== "compose")
    throw refusal(`--auto-update needs a Compose file or a Dockerfile, and ${id.name} has manifests`);
  if (await findFork(api, id.namespace)) throw refusal(`${id.namespace} is a fork, whose updates cannot be rehearsed`);
  const mounts = [...services, ...((await readRecord(api, id))?.services ?? [])].flatMap((one) => one.mounts);
  const hasData =
    writablePathsOf(mounts).length > 0 || mounts.some(({ backing }) => ["claim", "imageVolume"].includes(backing.type));
  if (hasData && (await findObject(api, resourcePath(secretKind, "kube-system", "wherry-backup"))) === undefined)
    throw refusal(
      `automatic updates are rehearsed on a backup of the data of ${id.name}, and the cluster has no backup destination. Set one with: wherry backup schedule @daily --to DIRECTORY`,
    );
}

async function isAdministrator(api: RestClient): Promise<boolean> {
  const spec = { resourceAttributes: { verb: "create", group: "wherry", resource: "backups" } };
  const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
  const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
  return fieldOf(await api.json({ method: "POST", path, body }), "status", "allowed") === true;
}
