import { useState } from "preact/hooks";
import { type ApiFailure, applyChange } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { type Action, changeOf, commandsOf, verbsOf } from "../../model/actions.ts";
import type { App } from "../../model/apps.ts";
import { strings } from "../../strings.ts";

const groups: Readonly<Record<string, string>> = { pod: "v1", job: "batch/v1", cronjob: "batch/v1" };

/** The actions on an app, each with its equivalent command. */
export function Actions({ app }: { readonly app: App }) {
  const [typed, setTyped] = useState<number>();
  const [failure, setFailure] = useState<ApiFailure>();
  const resource = { group: groups[app.word] ?? "apps/v1", plural: `${app.word}s` };
  const verbs = verbsOf(resource, ["patch"]);
  const act = (action: Action) =>
    applyChange(changeOf(action, resource, app)).then(() => setFailure(undefined), setFailure);
  const scale: Action = { verb: "scale", replicas: typed ?? app.replicas ?? 1 };
  const restart = (): Action => ({ verb: "restart", at: new Date().toISOString() });
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void act(scale);
  };
  return (
    <Card title={strings.app.actions}>
      {verbs.includes("scale") && (
        <form class="bar" onSubmit={submit}>
          <label>
            {strings.app.replicas}
            <input
              type="number"
              required
              min={0}
              max={1000}
              defaultValue={app.replicas}
              onInput={({ currentTarget }) => setTyped(currentTarget.valueAsNumber || 0)}
            />
          </label>
          <button type="submit">{strings.browse.verbs.scale}</button>
          <Command line={commandsOf(scale, resource, [app]).join()} />
        </form>
      )}
      {verbs.includes("restart") && (
        <div class="bar">
          <button type="button" onClick={() => confirm(strings.app.confirmRestart) && act(restart())}>
            {strings.browse.verbs.restart}
          </button>
          <Command line={commandsOf(restart(), resource, [app]).join()} />
        </div>
      )}
      <a href={linkTo("object", resource.group, resource.plural, app.namespace, app.name)}>{strings.app.manifest}</a>
      <Failure failure={failure} />
    </Card>
  );
}
