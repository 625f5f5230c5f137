/** Reports a service whose new version runs as another user, who may not be able to write the files in its volumes. */
import { type AnyObject, readAnyList } from "../../../client/rest/object.ts";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel, oneOffLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { objectName } from "../../compose/project/names.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { DeploymentId, DeploymentRecord, RecordedService } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { containerStatuses } from "../../model/releases/pods.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

/** Returns the IDs with which the service's containers have started, as the nodes report them. */
function usersOf(pods: readonly AnyObject[], service: string) {
  return pods.flatMap(containerStatuses).flatMap((status) => {
    const uid = fieldOf(status, "user", "linux", "uid");
    const gid = fieldOf(status, "user", "linux", "gid");
    return fieldOf(status, "name") === service && uid !== undefined ? { uid: Number(uid), gid: Number(gid) } : [];
  });
}

/** Bind mounts are left out, because other programs on the host may depend on their owners. */
const dataPathsOf = ({ mounts }: RecordedService) =>
  mounts.filter((one) => one.isWritable && /^(claim|imageVolume)$/.test(one.backing.type)).map(({ path }) => path);

/** `run` also works while the service crashes, but does not get its image volumes. `exec --user` needs its server. */
function chownCommand(id: DeploymentId, service: RecordedService, paths: readonly string[], owner: string): string {
  const { name, mounts } = service;
  const compose = ["compose", "-p", id.name, "-n", id.namespace];
  const chownArguments = ["-R", owner, ...paths];
  if (mounts.some(({ path, backing }) => backing.type === "imageVolume" && paths.includes(path)))
    return `${wherryCommand([...compose, "exec", "--user", "0", name, "chown", ...chownArguments])}   # on its server`;
  const run = ["run", "--rm", "--no-deps", "--user", "0", "--entrypoint", "chown"];
  return wherryCommand([...compose, ...run, name, ...chownArguments]);
}

function changedUserNotes(
  before: DeploymentRecord,
  after: DeploymentRecord,
  oldPods: readonly AnyObject[],
  newPods: readonly AnyObject[],
): Note[] {
  return after.services.flatMap((service) => {
    const { name } = service;
    const oldPaths = before.services.filter((one) => one.name === name).flatMap(dataPathsOf);
    const paths = dataPathsOf(service).filter((path) => oldPaths.includes(path));
    const [user] = usersOf(newPods, name);
    const oldUser = usersOf(oldPods, name).find(({ uid }) => uid !== user?.uid);
    if (user === undefined || oldUser === undefined || user.uid === 0 || paths.length === 0) return [];
    const owner = oldUser.uid === 0 ? "root" : `user ${oldUser.uid}`;
    const command = chownCommand(after.id, service, paths, `${user.uid}:${user.gid}`);
    return noteOf`UserChanged: ${name} now runs as user ${String(user.uid)} instead of ${owner}, and cannot write the files in ${paths.join(", ")} that belong to ${owner}. To change their owner, run: ${command}`;
  });
}

/** Call this when the new pods have started or failed. `observed` is the cluster before the deploy. */
export async function reportChangedUsers(
  { api, report }: DeployContext,
  observed: ClusterSnapshot,
  record: DeploymentRecord | undefined,
): Promise<void> {
  const before = observed.record;
  if (record?.id.type !== "compose" || !before?.services.some((one) => dataPathsOf(one).length > 0)) return;
  const project = objectName(record.id.name);
  const isOfService = ({ metadata }: AnyObject) =>
    metadata?.namespace === record.id.namespace &&
    metadata.labels?.[composeProjectLabel] === project &&
    metadata.labels[oneOffLabel] === undefined;
  const oldPods = observed.objects.map(({ object }) => object).filter((one) => one.kind === "Pod" && isOfService(one));
  const labelSelector = `${composeProjectLabel}=${project}`;
  const list = await readAnyList(api, podKind, record.id.namespace, { labelSelector }).catch(ignoreForbiddenOrNotFound);
  const newPods = (list?.items ?? [])
    .filter(isOfService)
    .filter(({ metadata }) => !oldPods.some((old) => old.metadata?.uid === metadata?.uid));
  for (const note of changedUserNotes(before, record, oldPods, newPods)) await report(note);
}
