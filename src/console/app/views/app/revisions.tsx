import { useMemo, useState } from "preact/hooks";
import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { applyChange } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { type App, shortImage } from "../../model/apps.ts";
import { yamlDiff } from "../../model/difference.ts";
import { originOf } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";
import { linkToProject } from "../../model/projects.ts";
import type { Revision } from "../../model/revisions.ts";
import { useOrigins } from "../../origins.ts";
import { strings } from "../../strings.ts";
import { confirmAction, Icon, Notice, useAction } from "../../ui/index.ts";
import { DiffLines } from "../diff_lines.tsx";
import { strings as releaseStrings } from "../releases/strings.ts";

interface RevisionsProps {
  readonly app: App;
  readonly revisions: readonly Revision[];
  readonly mayRollBack: boolean | undefined;
  readonly nowMs: number;
}

const { revisions: texts } = releaseStrings;

/** Shows the diff between two revisions of a workload, and offers a rollback. */
export function Revisions({ app, mayRollBack, revisions, nowMs }: RevisionsProps) {
  const [selection, setSelection] = useState<{ readonly from?: number; readonly to?: number }>({});
  const { run, isBusy, failure } = useAction();
  const [restoredRevision, setRestoredRevision] = useState<number>();
  const [current, previous] = revisions;
  const from = revisions.find(({ number }) => number === selection.from) ?? previous;
  const to = revisions.find(({ number }) => number === selection.to) ?? current;
  const diffLines = useMemo(() => yamlDiff(from?.template, to?.template), [from, to]);
  const origins = useOrigins(app.namespace);
  const { record, source } = originOf(origins, app);
  // The next deploy would revert a rollback of the pod template alone.
  const isDeployed = (record ?? source) !== undefined;
  if (from === undefined || to === undefined) return null;
  const rollBack = async () => {
    const confirmation = {
      title: texts.confirmTitle(from.number),
      text: texts.consequences,
      confirmLabel: texts.confirmLabel,
    };
    if (!(await confirmAction({ ...confirmation, buttonStyle: "primary" }))) return;
    setRestoredRevision(undefined);
    await run(async () => {
      await applyChange({
        method: "PATCH",
        path: pathOf("apps/v1", `${app.typeName}s`, app.namespace, app.name),
        contentType: "application/json-patch+json",
        body: [{ op: "replace", path: "/spec/template", value: from.template }],
      });
      setSelection({});
      setRestoredRevision(from.number);
    });
  };
  const undoArguments = ["rollout", "undo", `${app.typeName}/${app.name}`, `--to-revision=${from.number}`];
  return (
    <Card title={texts.title}>
      {isDeployed && (
        <Notice tone="info">
          <a href={`${linkToProject(app)}/releases`}>{texts.releasesLink}</a>
        </Notice>
      )}
      {restoredRevision !== undefined && <Notice tone="good">{texts.rolledBack(restoredRevision)}</Notice>}
      <div class="bar">
        {(["from", "to"] as const).map((side) => (
          <select
            key={side}
            aria-label={texts[side]}
            value={{ from, to }[side].number}
            onChange={({ currentTarget }) => setSelection({ ...selection, [side]: Number(currentTarget.value) })}
          >
            {revisions.map(({ number, images, createdAt, cause }) => (
              <option key={number} value={number}>
                {texts[side]} {number}:{" "}
                {[
                  ...images.map(shortImage),
                  `${strings.age(nowMs - Date.parse(createdAt))} ${strings.ago}`,
                  ...(cause ? [cause] : []),
                ].join(", ")}
              </option>
            ))}
          </select>
        ))}
      </div>
      <DiffLines lines={diffLines} emptyText={texts.identical} />
      {mayRollBack && from !== current && origins.loaded && !isDeployed && (
        <div class="bar">
          <button type="button" disabled={isBusy} onClick={rollBack}>
            <Icon name="history" />
            {texts.rollBackTo(from.number)}
          </button>
          <Command line={wherryCommand(undoArguments, app.namespace)} />
        </div>
      )}
      <Failure failure={failure} />
    </Card>
  );
}
