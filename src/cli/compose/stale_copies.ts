/** `compose restart` reads no files, but Docker Compose's containers see a changed secret or config after a restart. */

import { resolvePath } from "../../apps/compose/project/project.ts";
import { containersOf } from "../../apps/model/objects/workloads.ts";
import { withoutTrailingSlash } from "../../apps/model/record/services.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../apps/model/record/store.ts";
import { encodedFilesOf } from "../../apps/plan/volumes/copied_files.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import type { Cli } from "../cli.ts";
import { showNotices } from "../output/events.ts";
import { localDirectories } from "./files.ts";
import type { ProjectObject, TargetProject } from "./target.ts";

/** Names each mounted file that differs from the copy in the cluster. */
export async function noteStaleCopies(
  cli: Cli,
  target: TargetProject,
  workloads: readonly ProjectObject[],
): Promise<void> {
  const { name, namespace, definition } = target;
  if (definition === undefined) return;
  const { api, isInvited } = await cli.session();
  // Their settings files differ on purpose, and `up` would put those into production.
  if (isInvited) return;
  const directories = localDirectories(cli);
  const { services = [] } = (await readRecord(api, { type: "compose", name, namespace })) ?? {};
  for (const service of services)
    for (const { identity, backing, path } of service.mounts) {
      const workload = workloads.find((one) => one.name === service.workload);
      if (workload === undefined || backing.type !== "copy" || identity?.type !== "path") continue;
      const container = containersOf({ ...workload.object, kind: workload.kind.kind }).find(
        (one) => one.name === service.name,
      );
      const mount = listAt(container, "volumeMounts").find(
        (one) => withoutTrailingSlash(fieldOf(one, "mountPath")) === path,
      );
      const volume = listAt(workload.object, "spec", "template", "spec", "volumes").find(
        (one) => fieldOf(one, "name") === fieldOf(mount, "name"),
      );
      const secretName = fieldOf(volume, "secret", "secretName");
      const [kind, objectName] = secretName
        ? [secretKind, secretName]
        : [configMapKind, fieldOf(volume, "configMap", "name")];
      const copy = await findObject(api, resourcePath(kind, namespace, String(objectName))).catch(
        ignoreForbiddenOrNotFound,
      );
      const local = await directories
        .read(resolvePath(definition.fullProject.directory, identity.source, "~"))
        .catch(() => undefined);
      if (copy === undefined || local === undefined) continue;
      const deployed = Object.values(encodedFilesOf({ ...copy, kind: kind.kind }))
        .sort()
        .join();
      const current =
        local.files === "tooLarge" ? [] : local.files.map(({ bytes }) => Buffer.from(bytes).toString("base64"));
      if (current.sort().join() !== deployed)
        await showNotices(
          cli,
          noteOf`StaleCopy: ${identity.source} has changed, but ${service.name} restarts with the deployed copy. To update it, run: wherry compose up -d`,
        );
    }
}
