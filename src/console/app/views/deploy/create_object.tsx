import { useState } from "preact/hooks";
import { fetchJson, fieldManager } from "../../api.ts";
import { Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { templateOf } from "../../model/deploy/templates.ts";
import type { ServedKind } from "../../model/discovery.ts";
import { pathOf } from "../../model/paths.ts";
import { Notice, PageHeader, useAction } from "../../ui/index.ts";
import { leaveTo, useUnsavedEdits } from "../../unsaved_edits.ts";
import type { ViewProps } from "../../view_props.ts";
import { KindSelect, useKinds } from "../kind_select.tsx";
import { Editor, parseDraft } from "../lazy_editor.ts";
import { strings } from "./strings.ts";

const { create: texts } = strings;

interface NewObject {
  readonly apiVersion?: unknown;
  readonly kind?: unknown;
  readonly metadata?: { readonly name?: string; readonly namespace?: string };
}

/** The page #/create/API_VERSION/PLURAL, which creates an object from a YAML template. */
export function CreateObject({ routeParams, namespace = "default" }: ViewProps) {
  const apiVersion = routeParams[0] || "apps/v1";
  const plural = routeParams[1] || "deployments";
  const { kinds: servedKinds, isLoaded, failure } = useKinds();
  const kinds = servedKinds.filter(({ verbs }) => verbs.includes("create"));
  const selectedKind = kinds.find((kind) => kind.groupVersion === apiVersion && kind.plural === plural);
  return (
    <>
      <PageHeader title={texts.title} back={{ title: texts.objects, href: linkTo("browse", apiVersion, plural) }}>
        <KindSelect route="create" kinds={kinds} groupVersion={apiVersion} plural={plural} />
      </PageHeader>
      <Failure failure={failure} />
      {selectedKind === undefined ? (
        isLoaded && <Notice tone="warning">{texts.unknownResource(plural)}</Notice>
      ) : (
        <DraftEditor key={`${apiVersion} ${plural}`} kind={selectedKind} namespace={namespace} />
      )}
    </>
  );
}

function DraftEditor({ kind, namespace }: { readonly kind: ServedKind; readonly namespace: string }) {
  const [draft, setDraft] = useState({ text: templateOf(kind, namespace), isValid: true });
  const { run, isBusy, failure } = useAction();
  useUnsavedEdits(draft.text !== templateOf(kind, namespace));
  const postDraft = async (text: string, query = "") => {
    const object = await parseDraft<NewObject>(text);
    if (object.apiVersion !== kind.groupVersion || object.kind !== kind.kind)
      throw new Error(texts.kindMismatch(kind.groupVersion, kind.kind));
    const path = pathOf(
      kind.groupVersion,
      kind.plural,
      kind.isNamespaced ? object.metadata?.namespace || namespace : undefined,
    );
    return fetchJson<NewObject>(
      `${path}?fieldValidation=Strict&fieldManager=${encodeURIComponent(fieldManager())}${query}`,
      {
        method: "POST",
        body: JSON.stringify(object),
      },
    );
  };
  const create = () =>
    run(async () => {
      const { metadata } = await postDraft(draft.text);
      leaveTo(linkTo("object", kind.groupVersion, kind.plural, metadata?.namespace ?? "", metadata?.name ?? ""));
    });
  return (
    <>
      <div class="bar">
        <button type="button" class="primary" disabled={!draft.isValid || isBusy} onClick={create}>
          {texts.create}
        </button>
        <a class="button quiet" href={linkTo("deploy", "file")}>
          {texts.deployFileLink}
        </a>
      </div>
      <Failure failure={failure} />
      <Editor
        resource={kind}
        kind={kind.kind}
        initialText={draft.text}
        onChange={(text, isValid) => setDraft({ text, isValid })}
        dryRun={(text) => postDraft(text, "&dryRun=All")}
      />
    </>
  );
}
