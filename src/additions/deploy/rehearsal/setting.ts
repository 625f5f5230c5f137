/** Decides whether a deploy is rehearsed. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { Bundle } from "../bundle.ts";
import { DeployError } from "../context.ts";
import { deploymentIdOf } from "../plan/comparison.ts";
import { readMarks, updateMarks } from "../record/marks.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";

export interface RehearsalSetting {
  readonly isOn: boolean;
  /** What a preview says about it. */
  readonly notes: readonly string[];
  /** Stores the choice for later deploys from every entry point. Does nothing if the app has no record. */
  save(): Promise<void>;
}

/** `requested` is undefined to keep the saved setting. Throws DeployError if the caller may not rehearse. */
export async function resolveRehearsal(
  api: RestClient,
  bundle: Bundle,
  requested: boolean | undefined,
): Promise<RehearsalSetting> {
  const id = deploymentIdOf(bundle);
  if (id === undefined && requested) throw new DeployError("manifests need a name to be rehearsed: give them one");
  if (id === undefined) return { isOn: false, notes: [], save: async () => {} };
  const { rehearses: wasOn = false } = await readMarks(api, id);
  const isOn = requested ?? wasOn;
  if (isOn && !(await mayRehearse(api)))
    throw new DeployError(
      wasOn
        ? `nothing was changed, because deploys of ${id.name} are rehearsed, and only administrators can rehearse. Ask one to deploy it, or turn rehearsals off for everyone with --no-rehearse`
        : "nothing was changed, because only administrators can turn on rehearsals: they back up the cluster, and create a namespace",
    );
  const note = isOn
    ? `changes to ${id.name} are tried on a copy first. To turn that off, use --no-rehearse`
    : `deploys of ${id.name} are no longer rehearsed`;
  return {
    isOn,
    notes: isOn || wasOn ? [note] : [],
    async save() {
      if (isOn !== wasOn) await updateMarks(api, id, { rehearses: isOn }).catch(ignoreForbiddenOrNotFound);
    },
  };
}

async function mayRehearse(api: RestClient): Promise<boolean> {
  const spec = { resourceAttributes: { verb: "create", group: "wherry", resource: "backups" } };
  const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
  const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
  return fieldOf(await api.json({ method: "POST", path, body }), "status", "allowed") === true;
}
