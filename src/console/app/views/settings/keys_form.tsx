import { useState } from "preact/hooks";
import { retryOnConflict } from "../../../../client/retry_on_conflict.ts";
import { composeEnvironmentLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { environmentOwnerLabel } from "../../../../wherry_api/deploy/values_label.ts";
import { fetchJson } from "../../api.ts";
import { Card, Failure } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { consoleActionsOf, resourceOf } from "../../model/actions.ts";
import type { App } from "../../model/apps.ts";
import { pathOf, withStaleRead } from "../../model/paths.ts";
import {
  type ConfigObject,
  type ConfigRef,
  decodeValue,
  isValidKey,
  keysPatch,
  pluralOf,
  storedValue,
} from "../../model/settings/entries.ts";
import { confirmAction, Notice, useAction } from "../../ui/index.ts";
import { AddRow, SaveBar, ValueRow } from "./form_parts.tsx";
import { mergePatch } from "./requests.ts";
import { restartPatch, rollOut } from "./rollout.tsx";
import { strings } from "./strings.ts";

const { keys: texts } = strings;

export interface KeysFormProps extends ConfigRef {
  readonly namespace: string;
  /** The app to restart after a change. */
  readonly app?: App;
}

interface Draft {
  /** The object as it was when the user began editing. */
  readonly base: ConfigObject;
  /** The new value of each edited key. A value of undefined removes the key. */
  readonly edits: ReadonlyMap<string, string | undefined>;
}

/** A form that edits the keys of a Secret or a ConfigMap in place. */
export function KeysForm({ kind, name, namespace, app }: KeysFormProps) {
  const path = pathOf("v1", pluralOf(kind), namespace, name);
  const { value: latest, failure, refresh } = usePolled<ConfigObject>(withStaleRead(path), 10_000);
  const [draft, setDraft] = useState<Draft>();
  const [successMessage, setSuccessMessage] = useState<string>();
  const saveAction = useAction();
  const restartAction = useAction();
  const base = draft?.base ?? latest;
  if (base === undefined) return <Failure failure={failure} />;
  const edits: Draft["edits"] = draft?.edits ?? new Map();
  const setEdits = (newEdits: Draft["edits"]) => {
    setSuccessMessage(undefined);
    setDraft(newEdits.size === 0 ? undefined : { base, edits: newEdits });
  };
  const setKey = (key: string, value: string | undefined) => setEdits(new Map(edits).set(key, value));
  const discard = () => {
    setEdits(new Map());
    refresh();
  };
  const canRestart = app !== undefined && consoleActionsOf(resourceOf(app.typeName), ["patch"]).includes("restart");
  const saveLabel = canRestart ? strings.saveAndRestart : strings.save;
  const save = async () => {
    const confirmation = {
      title: texts.confirmTitle(kind, name),
      text: texts.confirmText([...edits.keys()]),
      confirmLabel: saveLabel,
    };
    let isSaved = false;
    const write = async () => {
      await retryOnConflict(async () =>
        mergePatch(path, keysPatch(kind, base, await fetchJson<ConfigObject>(path), edits)),
      );
      isSaved = true;
      discard();
    };
    if (!canRestart) {
      if (await confirmAction({ ...confirmation, buttonStyle: "primary" }))
        await write().then(() => setSuccessMessage(texts.saved));
      return;
    }
    try {
      const rolloutTiming = await rollOut(app, { confirmation, beforeApply: write, patch: () => restartPatch(app) });
      if (rolloutTiming !== undefined)
        setSuccessMessage(rolloutTiming === "now" ? texts.savedAndRestarted : strings.saved[rolloutTiming]);
    } catch (error) {
      if (!isSaved) throw error;
      // The values were saved, but the restart failed. A rethrown error would go to the save bar, which is hidden after
      // a save. Report the error through `restartAction` instead, which has its own <Failure> element.
      await restartAction.run(() =>
        Promise.reject(new Error(texts.notRestarted(error instanceof Error ? error.message : `${error}`))),
      );
    }
  };
  const keys = [...new Set([...Object.keys(base.data ?? {}), ...edits.keys()])];
  const belongsToRevision = [composeEnvironmentLabel, environmentOwnerLabel].some(
    (label) => base.metadata.labels?.[label] !== undefined,
  );
  const helmRelease = base.metadata.annotations?.["meta.helm.sh/release-name"];
  return (
    <div>
      <Card title={`${kind} ${name}`}>
        {base.immutable && <Notice tone="info">{texts.immutable(kind)}</Notice>}
        {belongsToRevision && <Notice tone="warning">{texts.belongsToRevision}</Notice>}
        {helmRelease !== undefined && app === undefined && <Notice tone="warning">{texts.helm(helmRelease)}</Notice>}
        {keys.length === 0 && <p class="quiet">{texts.none}</p>}
        <ul class="value-rows">
          {keys.map((key) => {
            const stored = storedValue(base, key);
            const value = edits.has(key) ? edits.get(key) : decodeValue(kind, stored ?? "");
            const state = stored === undefined ? "new" : value === undefined ? "removed" : "changed";
            return (
              <ValueRow
                key={key}
                name={key}
                value={value}
                placeholder={strings.value.binary}
                isMasked={kind === "Secret"}
                state={edits.has(key) ? state : undefined}
                onChange={base.immutable || value === undefined ? undefined : (text) => setKey(key, text)}
                onRemove={base.immutable ? undefined : () => setKey(key, undefined)}
                onUndo={() => setEdits(new Map([...edits].filter(([other]) => other !== key)))}
              />
            );
          })}
        </ul>
        {!base.immutable && (
          <AddRow
            validateName={(key) =>
              keys.includes(key) ? strings.value.exists(key) : isValidKey(key) ? undefined : texts.badKey
            }
            add={setKey}
          />
        )}
      </Card>
      <Failure failure={restartAction.failure} />
      <SaveBar
        unsavedCount={edits.size}
        saveLabel={saveLabel}
        action={saveAction}
        successMessage={successMessage}
        save={save}
        discard={discard}
      />
    </div>
  );
}
