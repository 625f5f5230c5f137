import type { TargetedEvent } from "preact";
import { useState } from "preact/hooks";
import { Card } from "../../components.tsx";
import {
  appNameOf,
  emptyImageForm,
  type ImageForm,
  type ImageFormErrors,
  imageFormErrors,
  objectsFromImageForm,
} from "../../model/deploy/image_form.ts";
import { Field, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { previewFiles } from "./deploy_api.ts";
import { PreviewButton, plainTextInputProps } from "./preview_button.tsx";
import { type Plan, Review } from "./review.tsx";
import { strings } from "./strings.ts";

const { image: texts } = strings;
const manifestPath = "app.json";

export function DeployImage({ namespace = "", nowMs }: ViewProps) {
  const [form, setForm] = useState<ImageForm>({ ...emptyImageForm, namespace });
  const [errors, setErrors] = useState<ImageFormErrors>({});
  const [problems, setProblems] = useState<readonly string[]>([]);
  const [plan, setPlan] = useState<Plan>();
  const action = useAction();
  if (plan !== undefined) return <Review {...plan} nowMs={nowMs} onBack={() => setPlan(undefined)} />;

  const submit = (event: TargetedEvent<HTMLFormElement>) => {
    event.preventDefault();
    const formErrors = imageFormErrors(form);
    setErrors(formErrors);
    setProblems([]);
    const [firstInvalidField] = Object.keys(formErrors);
    if (firstInvalidField !== undefined)
      return event.currentTarget.querySelector<HTMLElement>(`[name=${firstInvalidField}]`)?.focus();
    void action.run(async () => {
      const text = JSON.stringify({ apiVersion: "v1", kind: "List", items: objectsFromImageForm(form) });
      const request = { files: [{ path: manifestPath, text }], namespace: form.namespace.trim() };
      const { preview, problem = "" } = await previewFiles(request);
      const previewProblems = preview?.problems ?? [problem];
      if (preview?.changes.some(({ object, action: verb }) => object.kind === "Deployment" && verb !== "create"))
        setProblems([texts.alreadyExists(appNameOf(form), preview.namespace)]);
      else if (preview === undefined || previewProblems.length > 0)
        setProblems(previewProblems.map((one) => one.replace(`${manifestPath}, line 1: `, "")));
      else setPlan({ request, preview });
    });
  };
  const inputProps = (key: keyof ImageForm) => ({
    name: key,
    value: form[key],
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) => {
      setForm((before) => ({ ...before, [key]: value }));
      setErrors(({ [key]: _, ...others }) => others);
    },
  });
  return (
    <form onSubmit={submit}>
      <Card title={texts.app}>
        <div class="fields">
          <Field label={texts.image} error={errors.image}>
            <input {...plainTextInputProps} {...inputProps("image")} placeholder="nginx:1.27" />
          </Field>
          <Field label={texts.name} error={errors.name}>
            <input {...plainTextInputProps} {...inputProps("name")} placeholder={appNameOf(form)} />
          </Field>
          <Field label={strings.namespace} hint={texts.namespaceHint}>
            <input {...plainTextInputProps} {...inputProps("namespace")} placeholder="default" />
          </Field>
        </div>
      </Card>
      <Card title={texts.network}>
        <div class="fields">
          <Field label={texts.port} hint={texts.portHint} error={errors.port}>
            <input {...plainTextInputProps} {...inputProps("port")} inputMode="numeric" />
          </Field>
          <Field label={texts.domain} hint={texts.domainHint} error={errors.domain}>
            <input {...plainTextInputProps} {...inputProps("domain")} placeholder="app.example.com" />
          </Field>
          <Field label={texts.tls}>
            <select {...inputProps("tls")} disabled={form.domain.trim() === ""}>
              {Object.entries(texts.tlsModes).map(([mode, title]) => (
                <option key={mode} value={mode}>
                  {title}
                </option>
              ))}
            </select>
          </Field>
        </div>
      </Card>
      <Card title={texts.dataTitle}>
        <Field label={texts.environment} hint={texts.environmentHint} error={errors.environment}>
          <textarea {...plainTextInputProps} {...inputProps("environment")} rows={4} />
        </Field>
        <div class="fields">
          <Field label={texts.mountPath} hint={texts.mountPathHint} error={errors.mountPath}>
            <input {...plainTextInputProps} {...inputProps("mountPath")} placeholder="/data" />
          </Field>
          <Field label={texts.size} error={errors.sizeGi}>
            <input
              {...plainTextInputProps}
              {...inputProps("sizeGi")}
              inputMode="numeric"
              disabled={form.mountPath.trim() === ""}
            />
          </Field>
        </div>
      </Card>
      <PreviewButton action={action} problems={problems} />
    </form>
  );
}
