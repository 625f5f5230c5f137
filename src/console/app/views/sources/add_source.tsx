import { useState } from "preact/hooks";
import type { NewSource, SourceInspection } from "../../../../apps/sources/definition/source.ts";
import { nameFromUrl, objectText } from "../../../../apps/sources/definition/source_text.ts";
import { Card, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { type SettingsForm, settingsFormOf } from "../../model/deploy/settings_form.ts";
import { emptyForm, newSourceOf, type SourceForm } from "../../model/source_form.ts";
import { Field, Notice, useAction } from "../../ui/index.ts";
import { leaveTo } from "../../unsaved_edits.ts";
import { AllSettings } from "../app_settings/cards.tsx";
import { refusalOf } from "../app_settings/editor.ts";
import { lacksValue, placeholdersFor, Variables } from "../deploy/variables.tsx";
import { inspectSource, saveSource } from "./source_api.ts";
import { SourceFields, useSourceForm } from "./source_fields.tsx";
import { CommitLine } from "./source_parts.tsx";
import { strings } from "./strings.ts";

/** Returns a key that changes whenever an edit to the form requires the repository to be inspected again. */
const inspectionKeyOf = ({ url, ref, path, profiles, name, namespace, buildsNamedImages }: SourceForm) =>
  JSON.stringify([url, ref, path, profiles, name, namespace, buildsNamedImages]);

async function inspectWithServices(request: NewSource): Promise<SourceInspection> {
  const inspection = await inspectSource(request);
  if (inspection.services.length > 0 || !inspection.variables.some(lacksValue)) return inspection;
  const { services } = await inspectSource({ ...request, variables: placeholdersFor(inspection.variables) });
  return { ...inspection, services };
}

/**
 * The form for adding a Git source (a repository that the cluster deploys from). The first submit inspects the
 * repository, and the second submit deploys it. `namespace` is the console's selected namespace, which is used for
 * manifests that do not specify their own.
 */
export function AddSource({ namespace }: { readonly namespace: string | undefined }) {
  const text = strings.form;
  const form = useSourceForm(emptyForm);
  const [variables, setVariables] = useState<Readonly<Record<string, string>>>({});
  const [lastInspection, setLastInspection] = useState<{ readonly key: string; readonly result: SourceInspection }>();
  const { run, isBusy, failure } = useAction();
  const key = inspectionKeyOf(form.values);
  const inspection = lastInspection?.key === key ? lastInspection.result : undefined;
  // `detected` is the type of project found in the repository: "compose", "dockerfile" or "manifests".
  const isTypeDetected = inspection?.detected !== undefined;
  const showsDomainAndVariables = isTypeDetected && inspection.detected !== "manifests";
  const isDockerfileApp = inspection?.detected === "dockerfile";
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () => {
      // Send only the visible fields, because hidden ones may have been filled in for another repository.
      const values = showsDomainAndVariables ? form.values : { ...form.values, ...settingsFormOf({}), variables: "" };
      const visibleVariables = Object.entries(variables).filter(([name]) =>
        inspection?.variables.some((one) => one.name === name),
      );
      const requestWith = (settings: SettingsForm) =>
        newSourceOf({ ...values, ...settings }, namespace, Object.fromEntries(visibleVariables));
      const request = requestWith({});
      if (!isTypeDetected) return setLastInspection({ key, result: await inspectWithServices(request) });
      const source = await saveSource("POST", [], request).catch(async (error: unknown) => {
        const refusal = refusalOf(error);
        const problemWith = async (settings: SettingsForm) => (await inspectSource(requestWith(settings))).problem;
        const problem = await problemWith({}).catch(refusalOf);
        const edit = { before: emptyForm, after: values, isDockerfileApp };
        const message = problem && (await form.locate(edit, problem, problemWith));
        throw new Error(message && message !== problem ? message : refusal);
      });
      if (source) leaveTo(linkTo("sources", source.name));
    });
  };
  return (
    <form class="source-form" aria-label={text.title} onSubmit={submit}>
      <div class="card">
        <Field label={text.url} hint={text.urlHint}>
          <input {...form.inputProps("url")} required placeholder="https://git.example.com/team/shop.git" />
        </Field>
        <SourceFields form={form}>
          <Field label={text.name}>
            <input {...form.inputProps("name")} placeholder={nameFromUrl(form.values.url)} />
          </Field>
          <Field label={text.namespace}>
            <input {...form.inputProps("namespace")} placeholder={text.namespacePlaceholder} />
          </Field>
        </SourceFields>
      </div>
      {inspection && <InspectionCard inspection={inspection} />}
      {showsDomainAndVariables && (
        <>
          <Variables
            variables={inspection.variables}
            values={variables}
            onChange={(name, value) => setVariables((before) => ({ ...before, [name]: value }))}
          />
          <AllSettings editor={form.editorOf(inspection.services, isDockerfileApp)} />
          <div class="card">
            <Field label={inspection.variables[0] ? text.otherVariables : text.variables} hint={text.variablesHint}>
              <textarea {...form.inputProps("variables")} rows={3} />
            </Field>
          </div>
        </>
      )}
      <Failure failure={failure} />
      <div class="buttons">
        <button type="submit" class="primary" disabled={isBusy}>
          {isBusy ? text.checking : isTypeDetected ? text.submit : text.inspect}
        </button>
      </div>
    </form>
  );
}

function InspectionCard({ inspection }: { readonly inspection: SourceInspection }) {
  const { detected: texts } = strings;
  const { detected, commit, namespace = "", services, objects, problem } = inspection;
  const summaryLines =
    detected === "manifests"
      ? objects.map((object) => objectText(object, namespace))
      : services.map(({ name, isBuilt }) => `${name}: ${isBuilt ? texts.built : texts.usesExistingImage}`);
  return (
    <Card title={texts.title}>
      <p class="release-title">
        {detected && <strong>{texts.types[detected]}</strong>}
        {detected === "manifests" && namespace && texts.namespace(namespace)}
        <small>
          <CommitLine commit={commit} />
        </small>
      </p>
      {problem && (
        <Notice tone={detected ? "warning" : "bad"}>
          <div class="source-message">{problem}</div>
        </Notice>
      )}
      <ul class="source-list">
        {summaryLines.map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    </Card>
  );
}
