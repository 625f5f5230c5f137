import { type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../client/rest/object.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { isRecord } from "../../lib/record.ts";
import type { FieldChange } from "../model/objects/field_diff.ts";
import { type Manifest, podSpecOf } from "../model/objects/manifest.ts";

const secretRefPathPattern =
  /^(.*\.(?:containers|initContainers)\[(.+)\]\.env\[(.+)\])\.valueFrom\.secretKeyRef\.name$/;

/**
 * Removes unchanged environment variables from a workload's diff, so that an accidental password change stands out. All
 * variables are stored in one Secret, whose name is a hash of its contents. Changing one value therefore renames the
 * Secret, and the raw diff shows every variable as changed.
 */
export async function omitUnchangedVariables(
  api: RestClient,
  { namespace, object }: Manifest,
  manifests: readonly Manifest[],
  fields: readonly FieldChange[],
): Promise<readonly FieldChange[]> {
  const { containers = [], initContainers = [] } = podSpecOf(object) ?? {};
  const oldSecrets = new Map<string, AnyObject | undefined>();
  const shownChanges: FieldChange[] = [];
  for (const field of fields) {
    const [, path, container, variable] = secretRefPathPattern.exec(field.path) ?? [];
    const env = [...containers, ...initContainers].find(({ name }) => name === container)?.env;
    const key = env?.find(({ name }) => name === variable)?.valueFrom?.secretKeyRef?.key;
    const secret = manifests.find(({ kind, name }) => kind === secretKind && name === field.after)?.object;
    if (path === undefined || key === undefined || secret === undefined || field.before === undefined) {
      shownChanges.push(field);
      continue;
    }
    if (!oldSecrets.has(field.before))
      oldSecrets.set(field.before, await findObject(api, resourcePath(secretKind, namespace, field.before)));
    const [before, after] = [oldSecrets.get(field.before), secret].map((one) => isRecord(one?.data) && one.data[key]);
    if (before !== after) shownChanges.push({ path, before: "***", after: "***" });
  }
  // If every change was omitted, return the raw diff. An empty diff would hide that the workload is updated.
  return shownChanges.length === 0 ? fields : shownChanges;
}
