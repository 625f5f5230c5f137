import { useState } from "preact/hooks";
import { fieldManager, read } from "../../api.ts";
import { Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { templateOf } from "../../model/deploy/templates.ts";
import type { ServedKind } from "../../model/discovery.ts";
import { pathOf } from "../../model/paths.ts";
import { Notice, PageHeader, useAction } from "../../ui/index.ts";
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
export function CreateObject({ rest, namespace = "default" }: ViewProps) {
  const [apiVersion, plural] = [rest[0] || "apps/v1", rest[1] || "deployments"];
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
        isLoaded && <Notice tone="warning">{texts.unknown(plural)}</Notice>
      ) : (
        <Draft key={`${apiVersion} ${plural}`} kind={selectedKind} namespace={namespace} />
      )}
    </>
  );
}

function Draft({ kind, namespace }: { readonly kind: ServedKind; readonly namespace: string }) {
  const [draft, setDraft] = useState({ text: templateOf(kind, namespace), isValid: true });
  const { run, isBusy, failure } = useAction();
  const send = async (text: string, query = "") => {
    const object = await parseDraft<NewObject>(text);
    if (object.apiVersion !== kind.groupVersion || object.kind !== kind.kind)
      throw new Error(texts.otherKind(kind.groupVersion, kind.kind));
    const path = pathOf(
      kind.groupVersion,
      kind.plural,
      kind.isNamespaced ? object.metadata?.namespace || namespace : undefined,
    );
    return read<NewObject>(
      `${path}?fieldValidation=Strict&fieldManager=${encodeURIComponent(fieldManager())}${query}`,
      {
        method: "POST",
        body: JSON.stringify(object),
      },
    );
  };
  const create = () =>
    run(async () => {
      const { metadata } = await send(draft.text);
      location.hash = linkTo("object", kind.groupVersion, kind.plural, metadata?.namespace ?? "", metadata?.name ?? "");
    });
  return (
    <>
      <div class="bar">
        <button type="button" class="primary" disabled={!draft.isValid || isBusy} onClick={create}>
          {texts.create}
        </button>
        <a class="button quiet" href={linkTo("deploy", "file")}>
          {texts.several}
        </a>
      </div>
      <Failure failure={failure} />
      <Editor
        resource={kind}
        kind={kind.kind}
        initial={draft.text}
        changed={(text, isValid) => setDraft({ text, isValid })}
        dryRun={(text) => send(text, "&dryRun=All")}
      />
    </>
  );
}
