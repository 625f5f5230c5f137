import { useMemo, useState } from "preact/hooks";
import { ageOf } from "../../../lib/duration.ts";
import { type ApiFailure, applyChange } from "../api.ts";
import { Card, Command, Failure } from "../components.tsx";
import { kubectl } from "../model/actions.ts";
import { type App, shortImage } from "../model/apps.ts";
import { pathOf } from "../model/paths.ts";
import { differenceOf, type Revision } from "../model/revisions.ts";
import { strings } from "../strings.ts";

interface RevisionsProps {
  readonly app: App;
  /** Compares any two revisions of a workload, and rolls back to one. */
  readonly revisions: readonly Revision[];
  readonly nowMs: number;
}

const { revisions: texts } = strings;

/** What a workload was before: any revision beside any other, and a way back. */
export function Revisions({ app, revisions, nowMs }: RevisionsProps) {
  const [chosen, choose] = useState<{ readonly from?: number; readonly to?: number }>({});
  const [failure, setFailure] = useState<ApiFailure>();
  const [present, before] = revisions;
  const from = revisions.find(({ number }) => number === chosen.from) ?? before;
  const to = revisions.find(({ number }) => number === chosen.to) ?? present;
  const lines = useMemo(() => differenceOf(from?.template, to?.template), [from, to]);
  if (from === undefined || to === undefined) return null;
  const goBack = () => {
    if (!confirm(texts.confirm(from.number))) return;
    applyChange({
      method: "PATCH",
      path: pathOf("apps/v1", `${app.word}s`, app.namespace, app.name),
      contentType: "application/json-patch+json",
      body: [{ op: "replace", path: "/spec/template", value: from.template }],
    }).then(() => {
      choose({});
      setFailure(undefined);
    }, setFailure);
  };
  const undo = ["rollout", "undo", `${app.word}/${app.name}`, `--to-revision=${from.number}`];
  return (
    <Card title={texts.title}>
      <div class="bar">
        {(["from", "to"] as const).map((end) => (
          <select
            key={end}
            aria-label={texts[end]}
            value={{ from, to }[end].number}
            onChange={({ currentTarget }) => choose({ ...chosen, [end]: Number(currentTarget.value) })}
          >
            {revisions.map(({ number, images, madeAt, cause }) => (
              <option key={number} value={number}>
                {texts[end]} {number}:{" "}
                {[...images.map(shortImage), ageOf(madeAt, nowMs), ...(cause ? [cause] : [])].join(", ")}
              </option>
            ))}
          </select>
        ))}
      </div>
      <pre class="manifest difference">
        {lines.length === 0 && texts.same}
        {lines.map(({ sign, text }, at) => (
          <div key={`${at}${text}`} class={sign === "+" ? "added" : sign === "-" ? "removed" : ""}>
            {sign} {text}
          </div>
        ))}
      </pre>
      {from !== present && (
        <div class="bar">
          <button type="button" onClick={goBack}>
            {texts.back(from.number)}
          </button>
          <Command line={kubectl(undo, app.namespace)} />
        </div>
      )}
      <Failure failure={failure} />
    </Card>
  );
}
