/** Names the way out of a database's unfinished setup, as far as its pod shows it. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { databaseSetupOf, unfinishedSetupText } from "../../wherry_api/deploy/database_setup.ts";
import { composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import { workloadCommand } from "./command_text.ts";
import type { Remedy } from "./diagnosis.ts";

export function startAfreshRemedy(pod: Observed<Pod>): Remedy {
  const { metadata, spec } = pod;
  const path = databaseSetupOf(pod)?.path;
  const mounts = spec.containers.flatMap(({ volumeMounts = [] }) => volumeMounts);
  const mount = mounts.find(({ mountPath }) => mountPath.replace(/\/+$/, "") === path);
  const isOnHost = spec.volumes?.some(({ name, hostPath }) => hostPath && name === mount?.name);
  const service = metadata.labels?.[composeServiceLabel] ?? "";
  const data = isOnHost ? `empty the directory that it mounts at ${path}` : "send its data to the trash";
  return {
    text: `If an init script has failed, correct it. To start afresh, remove the service and ${data} before you deploy again`,
    command: workloadCommand("remove", service, metadata.namespace, pod, ...(isOnHost ? [] : ["--volumes"])),
  };
}

export function unfinishedSetupFailure(pod: Observed<Pod>): string {
  const { text, command } = startAfreshRemedy(pod);
  return `${unfinishedSetupText}. ${text}: "${command}"`;
}
