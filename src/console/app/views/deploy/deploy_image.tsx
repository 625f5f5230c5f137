import type { TargetedEvent } from "preact";
import { useState } from "preact/hooks";
import { Card } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import {
  appNameOf,
  emptyImageForm,
  type ImageForm,
  type ImageFormErrors,
  imageFormErrors,
  requestOfImageForm,
} from "../../model/deploy/image_form.ts";
import { Field, useAction } from "../../ui/index.ts";
import { useUnsavedEdits } from "../../unsaved_edits.ts";
import type { ViewProps } from "../../view_props.ts";
import { strings as appSettingsStrings } from "../app_settings/strings.ts";
import { previewFiles } from "./deploy_api.ts";
import { DomainHint } from "./domain_hint.tsx";
import { findAppLink } from "./existing_app.ts";
import { PreviewButton, plainTextInputProps } from "./preview_button.tsx";
import { type Plan, Review } from "./review.tsx";
import { strings } from "./strings.ts";

const { image: texts } = strings;

const replacesService = ({ object, action }: Plan["preview"]["changes"][number]) =>
  object.kind === "Deployment" && action !== "create";

const optionsOf = (titles: Readonly<Record<string, string>>) =>
  Object.entries(titles).map(([value, title]) => (
    <option key={value} value={value}>
      {title}
    </option>
  ));

/** Deploys only new apps, because its settings would replace those of an existing one. */
export function DeployImage({ cluster, nowMs }: ViewProps) {
  const [form, setForm] = useState<ImageForm>(emptyImageForm);
  const [errors, setErrors] = useState<ImageFormErrors>({});
  const [problems, setProblems] = useState<readonly string[]>([]);
  const [plan, setPlan] = useState<Plan>();
  const [existingLink, setExistingLink] = useState<string>();
  // The app that this form has failed to deploy. It exists, but the form may correct it.
  const [failedName, setFailedName] = useState<string>();
  const action = useAction();
  useUnsavedEdits(form !== emptyImageForm && plan === undefined);
  if (plan !== undefined)
    return (
      <Review
        {...plan}
        nowMs={nowMs}
        onBack={() => setPlan(undefined)}
        onFailed={() => setFailedName(appNameOf(form))}
        onDeployed={() => setFailedName(undefined)}
      />
    );

  const submit = (event: TargetedEvent<HTMLFormElement>) => {
    event.preventDefault();
    const formErrors = imageFormErrors(form);
    setErrors(formErrors);
    setProblems([]);
    const [firstInvalidField] = Object.keys(formErrors);
    if (firstInvalidField !== undefined)
      return event.currentTarget.querySelector<HTMLElement>(`[name=${firstInvalidField}]`)?.focus();
    void action.run(async () => {
      const name = appNameOf(form);
      const request = requestOfImageForm(form);
      const refuseName = (link: string) => {
        setExistingLink(link);
        setErrors({ name: texts.alreadyExists(name) });
      };
      const link = await findAppLink(cluster.apps, name, name);
      if (link !== undefined && name !== failedName) return refuseName(link);
      const { preview, problem = "" } = await previewFiles(request);
      // An app of a version before 0.5.0 may run in the namespace "default".
      if (preview && name !== failedName && (preview.namespace !== name || preview.changes.some(replacesService)))
        refuseName(linkTo("project", preview.namespace, name));
      else if (preview === undefined || preview.problems.length > 0) setProblems(preview?.problems ?? [problem]);
      else setPlan({ request, preview });
    });
  };
  const inputProps = (key: keyof ImageForm) => ({
    name: key,
    value: form[key],
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) => {
      setForm((before) => ({ ...before, [key]: value }));
      setExistingLink(undefined);
      setErrors(({ [key]: _, ...others }) => others);
    },
  });
  return (
    <form onSubmit={submit}>
      <Card title={texts.app}>
        <div class="fields wide">
          <Field label={texts.image} error={errors.image}>
            <input {...plainTextInputProps} {...inputProps("image")} placeholder="nginx:1.27" />
          </Field>
          <Field label={texts.name} error={errors.name} hint={existingLink && <a href={existingLink}>{texts.open}</a>}>
            <input {...plainTextInputProps} {...inputProps("name")} placeholder={appNameOf(form)} />
          </Field>
        </div>
        <div class="fields wide">
          <Field
            label={texts.domain}
            hint={
              <DomainHint text={texts.domainHint} host={form.host} onChange={(host) => setForm({ ...form, host })} />
            }
          >
            <input {...plainTextInputProps} {...inputProps("host")} inputMode="url" placeholder="app.example.com" />
          </Field>
          <Field label={texts.port} hint={texts.portHint} error={errors.port}>
            <input {...plainTextInputProps} {...inputProps("port")} inputMode="numeric" />
          </Field>
          <Field label={texts.tls}>
            <select {...inputProps("tls")}>{optionsOf(texts.tlsModes)}</select>
          </Field>
        </div>
      </Card>
      <Card title={texts.dataTitle}>
        <div class="fields wide">
          <Field label={texts.database} hint={texts.databaseHint}>
            <select {...inputProps("databases")}>{optionsOf(texts.databases)}</select>
          </Field>
          <Field label={texts.mountPath} hint={texts.mountPathHint} error={errors.mountPath}>
            <input {...plainTextInputProps} {...inputProps("mountPath")} placeholder="/data" />
          </Field>
          <Field {...appSettingsStrings.options.releaseCommand}>
            <input {...plainTextInputProps} {...inputProps("releaseCommand")} />
          </Field>
        </div>
        <Field label={texts.environment} hint={texts.environmentHint} error={errors.environment}>
          <textarea {...plainTextInputProps} {...inputProps("environment")} rows={4} />
        </Field>
      </Card>
      <PreviewButton action={action} problems={problems} />
    </form>
  );
}
