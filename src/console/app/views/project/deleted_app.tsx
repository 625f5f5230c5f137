/** The page of an app that was deleted without its volumes. */
import type { DeploymentRecord } from "../../../../apps/model/record/record.ts";
import { Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { useOrigins } from "../../origins.ts";
import { Empty, useAction } from "../../ui/index.ts";
import { confirmAndRemove } from "../deploy/removal.tsx";
import { strings } from "../deploy/strings.ts";
import { useReleases } from "../releases/use_releases.ts";
import { sendSourceRequest } from "../sources/source_api.ts";
import { usePermissions } from "./use_project.ts";

const { deletedApp: texts } = strings;

export function DeletedApp({ record: { id, owner } }: { readonly record: DeploymentRecord }) {
  const { namespace, name } = id;
  const may = usePermissions(namespace);
  const { sources, loaded } = useOrigins(namespace);
  const source = sources.find((one) => owner.type === "source" && one.name === owner.name);
  const { run, isBusy, failure } = useAction();
  const bringBack = async () => {
    if (source === undefined) return location.assign(linkTo("deploy", "file", namespace, name, "back"));
    await sendSourceRequest("POST", [source.name, "resume"]);
    location.assign(linkTo("sources", source.name));
  };
  // The source deploys its newest commit, which may not even build. A release needs no build.
  const release = useReleases(namespace)(id).find(({ outcome, isSaved }) => outcome === "deployed" && isSaved);
  const request = { namespace, project: name };
  const remove = () => confirmAndRemove({ name, request, source, domains: [], isDeleted: true });
  return (
    <Empty icon="trash" title={texts.title(name)}>
      <p>
        {texts.hint} {source && texts.deploysNewestCommit}
      </p>
      <div class="buttons">
        {loaded && (source ? may?.sync : may?.operate) && (
          <button type="button" class="primary" disabled={isBusy} onClick={() => run(bringBack)}>
            {texts.bringBack}
          </button>
        )}
        {source && release && may?.sync && (
          <a class="button" href={linkTo("rollback", namespace, id.type, name, `${release.number}`)}>
            {texts.bringBackRelease(release.number)}
          </a>
        )}
        {/* The volumes of manifests are found only through their workloads. */}
        {loaded && may?.remove && id.type === "compose" && (
          <button type="button" class="danger" disabled={isBusy} onClick={() => run(remove)}>
            {texts.deleteVolumes}
          </button>
        )}
      </div>
      <Failure failure={failure} />
    </Empty>
  );
}
