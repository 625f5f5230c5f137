import { useMemo, useState } from "preact/hooks";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { ApiFailure, applyChange, fetchJson } from "../api.ts";
import { Command, Failure } from "../components.tsx";
import { linkTo, usePolled } from "../hooks.ts";
import { changeRequestOf, qualifiedResourceName } from "../model/actions.ts";
import { conflictsOf, type Json, patchOf, withoutApplyMetadata, yamlOf } from "../model/manifest.ts";
import { pathOf, withStaleRead } from "../model/paths.ts";
import { useAllowedVerbs } from "../permissions.ts";
import { strings } from "../strings.ts";
import { Icon, Notice, PageHeader } from "../ui/index.ts";
import { confirmDiscard, useUnsavedEdits } from "../unsaved_edits.ts";
import type { ViewProps } from "../view_props.ts";
import { Logs } from "./app/logs.tsx";
import { Pods } from "./app/pods.tsx";
import { BulkActions, confirmDelete } from "./bulk.tsx";
import { Editor, parseDraft } from "./lazy_editor.ts";
import { KeysForm } from "./settings/keys_form.tsx";

const conflictText = (fields: readonly string[]) =>
  `Another client changed ${fields.join(", ")} while you were editing. Copy your change, cancel, and edit again.`;

type AnyObject = { readonly kind: string; readonly metadata: { readonly uid?: string } };

interface Draft {
  /** The object when the user started editing. */
  readonly base: Json;
  readonly text: string;
  readonly isValid: boolean;
}

/** Shows and edits one object as YAML. As with `kubectl edit`, only the changes are sent. */
export function ObjectView({ routeParams, cluster, nowMs }: ViewProps) {
  const [groupVersion = "", plural = "", namespace = "", name = ""] = routeParams;
  const resource = { groupVersion, plural };
  const path = pathOf(groupVersion, plural, namespace || undefined, name);
  const { value, failure, refresh } = usePolled<AnyObject>(withStaleRead(path), 3000);
  const [draft, setDraft] = useState<Draft>();
  const [outcome, setOutcome] = useState<ApiFailure | string>();
  const yaml = useMemo(() => (value === undefined ? "" : yamlOf(withoutApplyMetadata(value))), [value]);
  const hasEdits = draft !== undefined && draft.text !== yamlOf(draft.base);
  useUnsavedEdits(hasEdits);
  const cancel = async () => (!hasEdits || (await confirmDiscard())) && setDraft(undefined);
  const target = { name, namespace, uid: value?.metadata.uid };
  const verbs = useAllowedVerbs(resource, namespace, name);
  const workload = cluster.apps.find(({ uid, typeName }) => uid === target.uid && typeName !== "pod");
  const podOwner = cluster.apps.find(({ pods }) => pods.some(({ metadata }) => metadata.uid === target.uid));

  const sendPatch = (body: Json, isDryRun: boolean) =>
    applyChange({
      method: "PATCH",
      path: `${path}?fieldValidation=Strict${isDryRun ? "&dryRun=All" : ""}`,
      contentType: "application/merge-patch+json",
      body,
    });
  const save = async ({ base, text }: Draft) => {
    try {
      const userPatch = patchOf(base, await parseDraft<Json>(text));
      const latest = withoutApplyMetadata(await fetchJson<AnyObject>(path));
      const conflicts = conflictsOf(userPatch, patchOf(base, latest));
      if (conflicts.length > 0) throw new ApiFailure(409, conflictText(conflicts));
      await sendPatch(userPatch, /* isDryRun */ false);
      setDraft(undefined);
      setOutcome(strings.browse.saved);
      refresh();
    } catch (error) {
      setOutcome(error instanceof ApiFailure ? error : new ApiFailure(400, String(error)));
    }
  };
  const edit = () => {
    setOutcome(undefined);
    if (value !== undefined) setDraft({ base: withoutApplyMetadata(value), text: yaml, isValid: true });
  };
  const remove = async () => {
    if (!(await confirmDelete(resource, value?.kind ?? plural, name))) return;
    applyChange(changeRequestOf({ verb: "delete" }, resource, target)).then(() => {
      location.hash = linkTo("browse", groupVersion, plural);
    }, setOutcome);
  };
  const equivalentCommand =
    draft === undefined
      ? ["get", qualifiedResourceName(resource), name, "-o", "yaml"]
      : ["edit", qualifiedResourceName(resource), name];

  return (
    <>
      <PageHeader
        back={{ title: plural, href: linkTo("browse", groupVersion, plural) }}
        title={name}
        subtitle={[value?.kind, namespace && strings.apps.inNamespace(namespace)].filter(Boolean).join(" ")}
      >
        {draft === undefined ? (
          <>
            {verbs.includes("patch") && (
              <button type="button" disabled={value === undefined} onClick={edit}>
                <Icon name="edit" />
                {strings.browse.edit}
              </button>
            )}
            {verbs.includes("delete") && (
              <button type="button" class="danger" disabled={value === undefined} onClick={remove}>
                <Icon name="trash" />
                {strings.browse.verbs.delete}
              </button>
            )}
          </>
        ) : (
          <>
            <button type="button" class="primary" disabled={!draft.isValid} onClick={() => save(draft)}>
              {strings.browse.save}
            </button>
            <button type="button" onClick={cancel}>
              {strings.browse.cancel}
            </button>
          </>
        )}
      </PageHeader>
      <Failure failure={failure} />
      {outcome instanceof ApiFailure ? (
        <Failure failure={outcome} />
      ) : (
        outcome && <Notice tone="good">{outcome}</Notice>
      )}
      {draft === undefined ? (
        value !== undefined && (
          <>
            {workload && verbs.includes("patch") && (
              <BulkActions kind={resource} verbs={["patch"]} targets={[target]} onDone={refresh} />
            )}
            {workload && <Pods app={workload} nowMs={nowMs} />}
            {podOwner && <Logs app={podOwner} initialPod={name} />}
            {verbs.includes("patch") &&
              groupVersion === "v1" &&
              (value.kind === "Secret" || value.kind === "ConfigMap") && (
                <KeysForm key={path} kind={value.kind} namespace={namespace} name={name} />
              )}
            <pre class="manifest">{yaml}</pre>
          </>
        )
      ) : (
        <Editor
          resource={resource}
          kind={String(draft.base.kind)}
          initialText={draft.text}
          onChange={(text, isValid) => setDraft({ ...draft, text, isValid })}
          dryRun={async (text) => sendPatch(patchOf(draft.base, await parseDraft<Json>(text)), /* isDryRun */ true)}
        />
      )}
      <Command line={wherryCommand(equivalentCommand, namespace)} />
    </>
  );
}
