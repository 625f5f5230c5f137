import { nameFromUrl } from "../../../../sources/source_text.ts";
import { Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { emptyForm, newSourceOf } from "../../model/source_form.ts";
import { Field, useAction } from "../../ui/index.ts";
import { saveSource } from "./source_api.ts";
import { SourceFields, useSourceForm } from "./source_fields.tsx";
import { strings } from "./strings.ts";

/**
 * The form for adding a Git source. `namespace` is the console's namespace filter, and the default for manifests
 * without a namespace.
 */
export function AddSource({ namespace }: { readonly namespace: string | undefined }) {
  const text = strings.form;
  const form = useSourceForm(emptyForm);
  const { run, isBusy, failure } = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () => {
      const source = await saveSource("POST", [], newSourceOf(form.values, namespace));
      if (source) location.hash = linkTo("sources", source.name);
    });
  };
  return (
    <form class="card source-form" aria-label={text.title} onSubmit={submit}>
      <Field label={text.url} hint={text.urlHint}>
        <input {...form.input("url")} required placeholder="https://git.example.com/team/shop.git" />
      </Field>
      <SourceFields form={form}>
        <Field label={text.name}>
          <input {...form.input("name")} placeholder={nameFromUrl(form.values.url)} />
        </Field>
        <Field label={text.namespace}>
          <input {...form.input("namespace")} placeholder={text.namespacePlaceholder} />
        </Field>
      </SourceFields>
      <Failure failure={failure} />
      <div class="buttons">
        <button type="submit" class="primary" disabled={isBusy}>
          {isBusy ? text.checking : text.submit}
        </button>
      </div>
    </form>
  );
}
