import { useEffect, useState } from "preact/hooks";
import { objectName } from "../../../../apps/compose/project/names.ts";
import type { DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import type { Variable } from "../../../../apps/model/deploy_input.ts";
import { composePath, type Template } from "../../../../apps/templates/protocol.ts";
import { type AppsDomain, appsDomainPath, autoHost } from "../../../../wherry_api/networking/apps_domain.ts";
import { fetchJson } from "../../api.ts";
import { Card } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { isSensitiveVariableName } from "../../model/deploy/image_form.ts";
import { Field, Notice, useAction } from "../../ui/index.ts";
import { useUnsavedEdits } from "../../unsaved_edits.ts";
import { inspectFiles, previewFiles } from "../deploy/deploy_api.ts";
import { DomainHint, tlsOptionsOf } from "../deploy/domain_hint.tsx";
import { findAppLink } from "../deploy/existing_app.ts";
import { PreviewButton, plainTextInputProps } from "../deploy/preview_button.tsx";
import { type Plan, Review } from "../deploy/review.tsx";
import { strings as deployStrings } from "../deploy/strings.ts";
import { Variables } from "../deploy/variables.tsx";
import { Login } from "./login.tsx";
import { strings } from "./strings.ts";

interface TemplateFormProps {
  readonly template: Template;
  readonly apps: readonly App[];
  readonly nowMs: number;
}

async function findFreeName(apps: readonly App[], base: string): Promise<string> {
  for (let number = 1; number < 100; number++) {
    const name = number === 1 ? base : `${base.slice(0, 60)}-${number}`;
    if ((await findAppLink(apps, name, name)) === undefined) return name;
  }
  return base;
}

/** Deploys only new apps, because its domain and files would replace those of an existing one. */
export function TemplateForm({ template, apps, nowMs }: TemplateFormProps) {
  const { files = [], required } = template;
  const [edits, setEdits] = useState<Partial<Record<"host" | "name" | "tls", string>>>({});
  const [freeName, setFreeName] = useState(template.appName);
  const form = { host: "", name: freeName, tls: "auto", ...edits };
  const [taken, setTaken] = useState<{ readonly name: string; readonly link: string }>();
  const [values, setValues] = useState<Readonly<Record<string, string>>>({});
  const [optional, setOptional] = useState<readonly Variable[]>([]);
  const [problems, setProblems] = useState<readonly string[]>([]);
  const [plan, setPlan] = useState<Plan>();
  const action = useAction();
  const isRequired = (name: string) => required.some((one) => one.name === name);
  useEffect(() => {
    // The preview reports a failure.
    findFreeName(apps, template.appName).then(setFreeName, () => undefined);
    inspectFiles({ files, paths: [composePath] }).then(
      ({ variables }) => setOptional(variables.filter(({ name }) => !isRequired(name))),
      () => undefined,
    );
  }, []);
  useUnsavedEdits(Object.values({ ...edits, ...values }).some(Boolean) && plan === undefined);
  if (plan !== undefined)
    return (
      <>
        <Login request={plan.request} namespace={plan.preview.namespace} />
        <Review {...plan} nowMs={nowMs} onBack={() => setPlan(undefined)} />
      </>
    );

  const showPreview = async () => {
    const name = form.name.trim();
    const entered = form.host.trim().replace(/^https?:\/\/|\/$/g, "");
    // The link to the login page needs the name, so the choice is not left to the server.
    const domain = entered === autoHost && (await fetchJson<AppsDomain>(appsDomainPath)).domain;
    const host = domain ? `${objectName(name)}.${domain}` : entered;
    const link = await findAppLink(apps, name, name);
    if (link !== undefined) return setTaken({ name, link });
    const request: DeployRequest = {
      name,
      files,
      paths: [composePath],
      ...(host && { host, tls: form.tls === "internal" ? "internal" : undefined }),
      variables: Object.fromEntries(Object.entries(values).filter(([, value]) => value)),
    };
    const { preview, problem = "", servicesToBuild } = await previewFiles(request);
    if (preview?.changes.some((one) => one.object.kind === "Deployment" && one.action !== "create"))
      setTaken({ name, link: linkTo("project", preview.namespace, name) });
    else if (preview === undefined || preview.problems.length > 0) setProblems(preview?.problems ?? [problem]);
    else setPlan({ request, preview, servicesToBuild });
  };
  const submit = (event: Event) => {
    event.preventDefault();
    setProblems([]);
    setTaken(undefined);
    void action.run(showPreview);
  };
  const setValue = (name: string, value: string) => setValues((before) => ({ ...before, [name]: value }));
  const inputProps = (key: keyof typeof form) => ({
    value: form[key],
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) =>
      setEdits((before) => ({ ...before, [key]: value })),
  });
  const documentationLink = template.documentation && (
    <a href={template.documentation} target="_blank" rel="noreferrer">
      {strings.documentation}
    </a>
  );
  return (
    <form onSubmit={submit}>
      {template.name.includes("/") && <Notice tone="info">{strings.untrusted}</Notice>}
      <Card title={template.name} actions={documentationLink}>
        <p class="problem">{template.description}</p>
        {template.credit && <p class="quiet">{strings.credit(template.credit)}</p>}
        {template.testedWith && <p class="quiet">{strings.testedWith(template.testedWith)}</p>}
        <div class="fields variables">
          <Field
            label={strings.domain}
            hint={
              <DomainHint
                text={strings.domainHint}
                host={form.host}
                onChange={(host) => setEdits({ ...edits, host })}
              />
            }
          >
            <input
              {...plainTextInputProps}
              {...inputProps("host")}
              required={template.needsDomain}
              inputMode="url"
              placeholder="app.example.com"
            />
          </Field>
          <Field
            label={strings.name}
            error={taken && strings.nameTaken(taken.name)}
            hint={taken && <a href={taken.link}>{strings.open(taken.name)}</a>}
          >
            <input
              {...plainTextInputProps}
              {...inputProps("name")}
              required
              pattern="[a-z0-9][a-z0-9\-]*"
              maxLength={63}
            />
          </Field>
          {required.map(({ name, hint }) => (
            <Field key={name} label={name} hint={hint}>
              <input
                {...plainTextInputProps}
                {...(isSensitiveVariableName(name) && { type: "password", autocomplete: "new-password" })}
                required
                value={Object.hasOwn(values, name) ? values[name] : ""}
                onInput={({ currentTarget }) => setValue(name, currentTarget.value)}
              />
            </Field>
          ))}
        </div>
        <details>
          <summary>{strings.moreSettings}</summary>
          <div class="fields">
            <Field label={deployStrings.image.tls}>
              <select {...inputProps("tls")}>
                {tlsOptionsOf(form.host).map(([mode, title]) => (
                  <option key={mode} value={mode}>
                    {title}
                  </option>
                ))}
              </select>
            </Field>
          </div>
          <Variables
            variables={optional}
            values={Object.fromEntries(Object.entries(values).filter(([name]) => !isRequired(name)))}
            onChange={setValue}
          />
        </details>
        <details>
          <summary>{strings.file}</summary>
          {files.map(({ path, text = "" }) => (
            <Field key={path} label={path}>
              <textarea readOnly rows={16} wrap="off" value={text} />
            </Field>
          ))}
        </details>
      </Card>
      <PreviewButton action={action} problems={problems} />
    </form>
  );
}
