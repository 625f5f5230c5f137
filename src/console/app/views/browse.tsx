import { useMemo, useState } from "preact/hooks";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { Command, Failure, Search, useShowMore } from "../components.tsx";
import { ForkBadge } from "../fork_badge.tsx";
import { linkTo, useLiveObjects } from "../hooks.ts";
import { qualifiedResourceName } from "../model/actions.ts";
import type { ServedKind } from "../model/discovery.ts";
import { pathOf } from "../model/paths.ts";
import { cellText, filterAndSortRows, keyOfRow, type Row, type SortOrder } from "../model/table.ts";
import { useAllowedVerbs } from "../permissions.ts";
import { strings } from "../strings.ts";
import { Empty, Icon, PageHeader } from "../ui/index.ts";
import { BulkActions } from "./bulk.tsx";
import { KindSelect, useKinds } from "./kind_select.tsx";

interface BrowseProps {
  readonly namespace: string | undefined;
  readonly groupVersion: string;
  readonly plural: string;
  readonly nowMs: number;
}

const { browse: texts } = strings;

/** A live table of any resource type, including custom resources. */
export function Browse({ namespace, groupVersion, plural, nowMs }: BrowseProps) {
  const { kinds, isLoaded, failure } = useKinds();
  const [filter, setFilter] = useState("");
  const [selector, setSelector] = useState("");
  const selectedKind = kinds.find((kind) => kind.groupVersion === groupVersion && kind.plural === plural);
  const isUnknown = selectedKind === undefined && isLoaded;
  const allowed = useAllowedVerbs({ groupVersion, plural }, selectedKind?.isNamespaced === false ? "" : namespace);
  const verbs = allowed.filter((verb) => selectedKind?.verbs.includes(verb));
  // The page opens with pods, but these are rarely created by hand.
  const createLink =
    verbs.includes("create") && plural !== "pods" ? linkTo("create", groupVersion, plural) : linkTo("create");
  return (
    <div class="browse">
      <PageHeader title={texts.title}>
        {allowed.includes("create") && (
          <a class="button" href={createLink}>
            <Icon name="plus" />
            {texts.create}
          </a>
        )}
      </PageHeader>
      <div class="bar">
        <KindSelect route="browse" kinds={kinds} groupVersion={groupVersion} plural={plural} />
        <Search label={texts.filter} value={filter} onChange={setFilter} />
        <input
          type="search"
          placeholder={texts.selector}
          aria-label={texts.selector}
          onChange={({ currentTarget }) => setSelector(currentTarget.value.trim())}
        />
      </div>
      <Failure failure={failure} />
      {isUnknown && <Empty icon="search" title={texts.unknownKind(plural, groupVersion)} />}
      {selectedKind !== undefined && (
        <KindTable
          key={`${groupVersion} ${plural} ${namespace}`}
          kind={selectedKind}
          verbs={verbs}
          namespace={selectedKind.isNamespaced ? namespace : undefined}
          filter={filter}
          selector={selector}
          nowMs={nowMs}
        />
      )}
    </div>
  );
}

interface KindTableProps extends Pick<BrowseProps, "namespace" | "nowMs"> {
  readonly kind: ServedKind;
  readonly verbs: readonly string[];
  readonly filter: string;
  readonly selector: string;
}

function KindTable({ kind, verbs, namespace, filter, selector, nowMs }: KindTableProps) {
  const query = selector === "" ? "" : `?labelSelector=${encodeURIComponent(selector)}`;
  const { items, columns, loaded, failure } = useLiveObjects<Row>(
    pathOf(kind.groupVersion, kind.plural, namespace) + query,
    "table",
  );
  const showsNamespace = kind.isNamespaced && namespace === undefined;
  // The column index -1 stands for the Namespace column, which is not part of the server's table.
  const [order, setOrder] = useState<SortOrder>({ column: showsNamespace ? -1 : 0, isDescending: false });
  const [selectedKeys, setSelectedKeys] = useState<ReadonlySet<string>>(new Set());
  const rows = useMemo(() => filterAndSortRows(items, columns, filter, order), [items, columns, filter, order]);
  const [shownRows, showMoreButton] = useShowMore(rows, 100);
  // Actions do not apply to rows that the filter hides.
  const targets = rows.filter((row) => selectedKeys.has(keyOfRow(row))).map(({ metadata }) => metadata);
  const shownColumns = [
    ...columns.flatMap(({ name, priority }, index) => (priority === 0 ? [{ name, index }] : [])),
  ].toSpliced(1, 0, ...(showsNamespace ? [{ name: strings.namespace, index: -1 }] : []));
  const toggle = (key: string) => setSelectedKeys((before) => before.symmetricDifference(new Set([key])));
  const isSelectable = verbs.some((verb) => verb !== "create");
  const scopeFlags = [...(showsNamespace ? ["-A"] : []), ...(selector === "" ? [] : ["-l", selector])];
  return (
    <>
      <Failure failure={failure} />
      <BulkActions
        kind={kind}
        verbs={verbs}
        targets={targets}
        onDone={(failed) => setSelectedKeys(new Set(failed.map(({ uid = "" }) => uid)))}
      />
      {loaded && rows.length === 0 && <Empty icon="objects" title={texts.noObjects} />}
      {rows.length > 0 && (
        <table>
          <thead>
            <tr>
              {isSelectable && (
                <th class="mark">
                  <input
                    type="checkbox"
                    aria-label={texts.selectAll(rows.length)}
                    checked={targets.length === rows.length}
                    onChange={({ currentTarget }) =>
                      setSelectedKeys(new Set(currentTarget.checked ? rows.map(keyOfRow) : []))
                    }
                  />
                </th>
              )}
              {shownColumns.map(({ name, index }) => (
                <th
                  key={index}
                  aria-sort={order.column !== index ? undefined : order.isDescending ? "descending" : "ascending"}
                >
                  <button
                    type="button"
                    class="quiet"
                    onClick={() =>
                      setOrder({ column: index, isDescending: order.column === index && !order.isDescending })
                    }
                  >
                    {name}
                  </button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shownRows.map((row) => {
              const key = keyOfRow(row);
              const { metadata } = row;
              const link = linkTo("object", kind.groupVersion, kind.plural, metadata.namespace ?? "", metadata.name);
              return (
                <tr key={key}>
                  {isSelectable && (
                    <td class="mark">
                      <input
                        type="checkbox"
                        aria-label={texts.selectRow(metadata.name)}
                        checked={selectedKeys.has(key)}
                        onChange={() => toggle(key)}
                      />
                    </td>
                  )}
                  {shownColumns.map(({ name, index }) => (
                    <td key={index} data-name={index === 0 ? undefined : name}>
                      {index === 0 ? (
                        <>
                          <a href={link}>{cellText(row, columns, index, nowMs)}</a>{" "}
                          <ForkBadge namespace={kind.plural === "namespaces" ? metadata.name : metadata.namespace} />
                        </>
                      ) : (
                        cellText(row, columns, index, nowMs)
                      )}
                    </td>
                  ))}
                </tr>
              );
            })}
          </tbody>
        </table>
      )}
      {showMoreButton}
      <Command line={wherryCommand(["get", qualifiedResourceName(kind), ...scopeFlags, "--watch"], namespace)} />
    </>
  );
}
