/** A rollback leaves failover as it is. It belongs to the data, and bad code must not cost an app its protection. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import type { Bundle } from "../bundle.ts";
import type { Manifest } from "../manifest.ts";
import type { LiveObject } from "../plan/plan.ts";
import { projectOf } from "../record/workloads.ts";
import { isFailoverOn, withFailoverMark } from "../settings/failover_mark.ts";
import { parseSettingsSecret, readSettings, settingsLabel, settingsSecret } from "../settings/saved.ts";

export async function withCurrentFailover(api: RestClient, bundle: Bundle, live: readonly LiveObject[]) {
  const { namespace, project, projectName: name = project, definition } = bundle;
  const own = live.filter((one) => projectOf(one) === project);
  const isOn = isFailoverOn(own);
  const wasOn = bundle.manifests.some(({ object }) => hasFailoverMark(object));
  if (name === undefined || own.length === 0 || isOn === wasOn) return bundle;
  const failover = isOn || undefined;
  const stored = bundle.manifests.find(({ object }) => object.metadata?.labels?.[settingsLabel] !== undefined);
  const settings = parseSettingsSecret(stored?.object) ?? {
    variables: {},
    directories: (await readSettings(api, { name, namespace }))?.directories ?? [],
  };
  const secret = settingsSecret(name, { ...settings, failover });
  const object = { ...secret, metadata: { ...secret.metadata, namespace } };
  const manifests: Manifest[] = [
    { source: "settings", kind: secretKind, namespace, name: secret.metadata.name, object, originalObject: object },
    ...bundle.manifests
      .filter((one) => one !== stored)
      .map((one) => ({
        ...one,
        object: withFailoverMark(one.object, isOn),
        originalObject: withFailoverMark(one.originalObject, isOn),
      })),
  ];
  return {
    ...bundle,
    manifests,
    definition: definition && { ...definition, settings: { ...definition.settings, failover } },
  };
}
