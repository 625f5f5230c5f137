import { formatBytes } from "../../../../lib/byte_size.ts";
import { ageOf, humanDuration } from "../../../../lib/duration.ts";
import { type DataList, dataPath, type TrashItem } from "../../../../wherry_api/storage/data_api.ts";
import { Failure, TableHead } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { Badge, confirmAction, Empty, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { Choice } from "./choice.tsx";
import { JobCards, useJobs } from "./jobs.tsx";
import { sendDataRequest } from "./requests.ts";
import { strings } from "./strings.ts";
import { ListingNotices } from "./volumes.tsx";

const text = strings.trash;
const dayMs = 86_400_000;

const volumeOptions = ["replace", "partial", "allowMixed"] as const;
const appOptions = [...volumeOptions, "allowSecondWriter", "allowNewUsers"] as const;
const optionsByKind = {
  namespace: appOptions,
  app: appOptions,
  pvc: volumeOptions,
  path: volumeOptions,
  file: [],
  files: [],
} as const;

function describeContents({ kind, volumes, objects, fileCount, bytes }: TrashItem): string {
  const size = bytes === undefined ? "" : ` (${formatBytes(bytes)})`;
  if (kind === "file") return `${text.replacedFile}${size}`;
  return `${fileCount === undefined ? text.contents(volumes.length, objects) : text.files(fileCount)}${size}`;
}

export function Trash({ namespace, nowMs }: ViewProps) {
  const listing = usePolled<DataList<TrashItem>>(`${dataPath}/trash`, 15_000);
  const { jobs, refresh } = useJobs(["undelete"], listing.refresh);
  const { run, isBusy, failure } = useAction();
  const items = listing.value?.items.filter((item) => namespace === undefined || item.namespace === namespace);
  const isDisabled = isBusy || jobs.some(({ state }) => state === "running");
  const undelete = async ({ id, name, kind }: TrashItem) => {
    const options = { replace: false, partial: false, allowMixed: false };
    const choices = optionsByKind[kind].map((option) => (
      <Choice key={option} onChange={(checked) => Object.assign(options, { [option]: checked })}>
        {text[option]}
      </Choice>
    ));
    const dialogBody =
      kind === "app" ? (
        <>
          <p>{text.undeleteAppText}</p>
          <details>
            <summary>{text.moreOptions}</summary>
            {choices}
          </details>
        </>
      ) : (
        <>
          <p>{kind === "file" ? text.undeleteReplacedText : text.undeleteText}</p>
          {choices}
        </>
      );
    if (
      await confirmAction({
        title: text.undeleteTitle(name),
        text: dialogBody,
        confirmLabel: text.undelete,
        buttonStyle: "primary",
      })
    )
      await run(() => sendDataRequest("POST", "trash/undelete", { id, ...options }).then(refresh));
  };
  const purge = async (item: TrashItem) => {
    const { id, name } = item;
    const confirmation = {
      title: text.purgeTitle(name),
      text: text.purgeText(describeContents(item)),
      confirmLabel: text.purge,
    };
    if (await confirmAction({ ...confirmation, typeToConfirm: name }))
      await run(() => sendDataRequest("POST", "trash/purge", { id }).finally(listing.refresh));
  };
  const [, contentsHeader, deletedHeader, expiresHeader] = text.columns;
  return (
    <>
      <Failure failure={failure} />
      <JobCards jobs={jobs} nowMs={nowMs} />
      <ListingNotices listing={listing} />
      {items?.length === 0 && (
        <Empty icon="trash" title={text.emptyTitle}>
          <p>{text.emptyText}</p>
        </Empty>
      )}
      {items !== undefined && items.length > 0 && (
        <table class="data">
          <TableHead names={text.columns} />
          <tbody>
            {items.map((item) => {
              const remainingMs = Date.parse(item.expiresAt) - nowMs;
              return (
                <tr key={item.id}>
                  <td>
                    <b>{item.kind === "pvc" || item.kind === "file" ? `${item.namespace}/${item.name}` : item.name}</b>
                    <small>
                      {text.kinds[item.kind]}
                      {item.reason !== "deleted" && `, ${text.replacedBy(item.reason)}`}
                    </small>
                  </td>
                  <td data-name={contentsHeader}>{describeContents(item)}</td>
                  <td data-name={deletedHeader}>
                    {strings.ago(ageOf(item.deletedAt, Math.max(nowMs, Date.parse(item.deletedAt))))}
                  </td>
                  <td data-name={expiresHeader}>
                    {item.keptBecause === undefined ? (
                      <Badge tone={remainingMs < dayMs ? "warning" : "neutral"}>
                        {remainingMs > 0 ? strings.inDuration(humanDuration(remainingMs)) : text.soon}
                      </Badge>
                    ) : (
                      <>
                        <Badge tone="neutral">{text.keptUntilPurged}</Badge>
                        <small>{text.keptBecause(item.keptBecause)}</small>
                      </>
                    )}
                  </td>
                  <td>
                    <div class="buttons">
                      {item.kind !== "files" && (
                        <button type="button" disabled={isDisabled} onClick={() => undelete(item)}>
                          {text.undelete}
                        </button>
                      )}
                      <button type="button" class="danger" disabled={isDisabled} onClick={() => purge(item)}>
                        {text.purge}
                      </button>
                    </div>
                  </td>
                </tr>
              );
            })}
          </tbody>
        </table>
      )}
      {listing.value?.isFiltered && <p class="quiet">{strings.filteredByPermission}</p>}
    </>
  );
}
