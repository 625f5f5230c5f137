/** The notices on data outside an app's volumes. The server words them, as for `wherry status`. */
import type { FilesSummary } from "../../../../wherry_api/storage/app_files_api.ts";
import { fetchJson } from "../../api.ts";
import { Command, Failure } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { Notice, useAction } from "../../ui/index.ts";
import { SavedData } from "./saved_data.tsx";
import { strings } from "./strings.ts";
import type { ProjectTabProps } from "./use_project.ts";

const maxButtons = 5;

export function OutsideDataNotices({ project: { id, may } }: Pick<ProjectTabProps, "project">) {
  const urlOf = (action: string, query: Record<string, string> = {}) =>
    `/wherry/v1/files/${action}?${new URLSearchParams({ namespace: id?.namespace ?? "", app: id?.name ?? "", ...query })}`;
  const summaryQuery = { maxAgeMs: "20000", waitMs: "2000", includesEarlier: "true" };
  const summaryUrl = id?.type === "compose" ? urlOf("summary", summaryQuery) : undefined;
  const { value, refresh } = usePolled<FilesSummary>(summaryUrl, 60_000);
  const { run, isBusy, failure } = useAction();
  const hasEarlierData = value?.hasEarlierData ?? false;
  const savedUrlOf = (action: string, query: Record<string, string> = {}) =>
    urlOf(action, { ...query, includesEarlier: String(hasEarlierData) });
  const dismiss = (path: string) => run(() => fetchJson(urlOf("dismiss", { path }), { method: "POST" }).then(refresh));
  return (
    <>
      {value?.apps[0]?.notices.map(({ code, paths, text, advice, command }) => (
        <Notice key={code} tone="warning">
          <div class="lines">
            <p>{`${text}. ${advice}`}</p>
            <Command line={command} />
            <div class="buttons" style={{ marginTop: "0.6rem" }}>
              {[...new Set(may.operate ? paths : [])].slice(0, maxButtons).map((path) => (
                <button
                  key={path}
                  style={{ whiteSpace: "normal" }}
                  type="button"
                  disabled={isBusy}
                  onClick={() => dismiss(path)}
                >
                  {strings.overview.dismiss(path)}
                </button>
              ))}
            </div>
          </div>
        </Notice>
      ))}
      {may.operate && (
        <SavedData
          urlOf={savedUrlOf}
          hasData={hasEarlierData || value?.hasSavedData === true}
          moves={value?.apps[0]?.moves ?? []}
          onRestored={refresh}
        />
      )}
      {value?.unsupported.slice(0, 1).map(({ node, message }) => (
        <Notice key={node} tone="info">{`${node}: ${message}`}</Notice>
      ))}
      <Failure failure={failure} />
    </>
  );
}
