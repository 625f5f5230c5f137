/** Detects a database with half of its data. See "A database's setup" in ../../judge/trial/DESIGN.md. */
import { serviceCommand } from "../../../health/diagnosis/command_text.ts";
import { databaseSetupOf, hasUnfinishedSetup, isMarkedUnfinished } from "../../../wherry_api/deploy/database_setup.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { isKind } from "../../model/objects/workloads.ts";
import type { RecordedService } from "../../model/record/record.ts";
import { imageVolumeClaims, isSameBacking } from "../../model/record/services.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import { podsOwnedBy } from "../facts/exited.ts";

/** Returns each such database's hazard, with the claims and pods that carry its mark. */
export function unfinishedSetups({ bundle, changes, liveOf, observed }: Comparison) {
  const { project, projectName = project } = bundle;
  if (projectName === undefined) return [];
  return changes.flatMap(({ manifest, before, next }) => {
    const mounted = [
      ...next.mounts.flatMap(({ backing }) => (backing.type === "claim" ? backing.name : [])),
      ...imageVolumeClaims(observed.objects, next.namespace, project).flatMap(({ service, path, claim }) =>
        service === next.name && !next.mounts.some((one) => one.path === path) ? claim : [],
      ),
    ];
    const claims = observed.objects.filter(
      (one) => isKind(one, "PersistentVolumeClaim") && mounted.includes(one.name) && isMarkedUnfinished(one.object),
    );
    const live = liveOf(manifest);
    const pods = (live ? podsOwnedBy(observed, live.object) : []).filter(
      ({ object }) => hasUnfinishedSetup(object) && !object.metadata?.deletionTimestamp,
    );
    const backingOf = (service: RecordedService | undefined) =>
      service?.mounts.find(({ path }) => path === databaseSetupOf(pods[0]?.object)?.path)?.backing;
    const old = backingOf(before);
    const current = backingOf(next);
    const isServer = next.description.isServer;
    if (!isServer || (claims.length === 0 && !(old && current && isSameBacking(old, current)))) return [];
    const app = { name: projectName, namespace: bundle.namespace };
    const owner = observed.record?.owner;
    const allow = owner?.type === "source" ? ["--allow", `owner:source:${owner.name}`] : [];
    const remove = (name: string, ...flags: string[]) => serviceCommand("remove", app, name, ...flags, ...allow);
    const { name, workload } = before ?? next;
    // A volume stays for as long as another service mounts it.
    const sharers = observed.objects
      .filter((one) => isKind(one, "Deployment") && one.name !== workload)
      .flatMap((one) => (claims.some(({ object }) => referencesObject(one.object, object)) ? remove(one.name) : []));
    const remedy =
      current?.type === "hostPath"
        ? `To start afresh, run "${remove(name)}", empty ${current.path}, and deploy again`
        : `To start afresh, run "${[...sharers, remove(name, "--volumes")].join(" && ")}", which sends the data to the trash, and deploy again`;
    const message = `${next.name} exited while it set up its new database, so its data may be incomplete`;
    return { hazard: hazard("data", [next.name, "unfinished"], message, remedy), claims, pods };
  });
}
