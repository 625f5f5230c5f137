import { useEffect, useState } from "preact/hooks";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import type * as Api from "../../../../wherry_api/storage/fork_api.ts";
import { fetchApi } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { linesOf } from "../../live_objects.ts";
import { Field, Notice, PageHeader, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { AddressLink } from "../apps.tsx";
import { Choice } from "../data/choice.tsx";
import { DomainHint } from "../deploy/domain_hint.tsx";
import { forkUser } from "./fork_login.tsx";
import { strings } from "./strings.ts";

const { form: texts } = strings;
// Importing these would add the request's schema, and with it more of zod, to the first load.
const forksPath: typeof Api.forksPath = "/wherry/v1/forks";

/** The page #/fork/NAMESPACE/APP. Without the app, it forks the namespace. */
export function ForkPage({ routeParams: [namespace = "", app] }: ViewProps) {
  const title = app ?? namespace;
  const [values, setValues] = useState({ name: `${title.replaceAll("_", "-")}-fork`, host: "", hours: "168" });
  const [hasData, setHasData] = useState(true);
  const [isPublic, setIsPublic] = useState(false);
  const [progress, setProgress] = useState<{ readonly text: string; readonly fraction?: number | undefined }>();
  const [created, setCreated] = useState<Api.CreatedFork>();
  const [page] = useState(new AbortController());
  useEffect(() => () => page.abort(), []);
  const { run, isBusy, failure } = useAction();
  const host = values.host.trim();
  const create = async () => {
    const request: Api.ForkRequest = {
      namespace,
      app,
      name: values.name.trim(),
      purpose: "fork",
      data: hasData ? "new-backup" : "none",
      ttlMs: Number(values.hours) * 3_600_000 || undefined,
      ...(host !== "" && { hosts: [host], isPublic }),
    };
    setProgress(undefined);
    const response = await fetchApi(forksPath, { method: "POST", body: JSON.stringify(request), signal: page.signal });
    for await (const line of linesOf(response)) {
      const event: Api.ForkEvent | undefined = line === "" ? undefined : JSON.parse(line);
      if (event?.type === "error") throw new Error(forConsole(event.consoleText ?? event.text));
      if (event?.type === "created") return setCreated(event.fork);
      if (event?.type === "line" || event?.type === "progress") setProgress(event);
    }
    throw new Error(texts.interrupted);
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(create);
  };
  const inputProps = (name: keyof typeof values) => ({
    value: values[name],
    disabled: isBusy,
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) =>
      setValues((before) => ({ ...before, [name]: value })),
  });
  const back = { title, href: linkTo("project", namespace, ...(app ? [app.replaceAll("_", "-")] : [])) };
  return (
    <>
      <PageHeader title={texts.title(title)} subtitle={texts.subtitle} back={back} />
      {created ? (
        <Created fork={created} />
      ) : (
        <form class="card" onSubmit={submit}>
          <div class="fields">
            <Field label={texts.name} hint={texts.nameHint}>
              <input {...inputProps("name")} required autocapitalize="off" />
            </Field>
            <Field
              label={texts.host}
              hint={
                <DomainHint text={texts.hostHint} host={host} onChange={(host) => setValues({ ...values, host })} />
              }
            >
              <input {...inputProps("host")} placeholder="test.example.com" autocapitalize="off" />
            </Field>
            <Field label={texts.ttl}>
              <select {...inputProps("hours")}>
                {Object.entries(texts.ttls).map(([hours, label]) => (
                  <option key={hours} value={hours}>
                    {label}
                  </option>
                ))}
              </select>
            </Field>
          </div>
          <Choice checked={hasData} disabled={isBusy} onChange={setHasData}>
            {texts.withData}
          </Choice>
          {host !== "" && (
            <Choice checked={isPublic} disabled={isBusy} onChange={setIsPublic}>
              {texts.isPublic}
            </Choice>
          )}
          {isBusy && (
            <p role="status">
              <progress class="wide" aria-label={texts.title(title)} value={progress?.fraction} />
              {progress?.text} <small>{texts.keepOpen}</small>
            </p>
          )}
          <div class="buttons">
            <button type="submit" class="primary" disabled={isBusy}>
              {texts.submit}
            </button>
          </div>
          <Failure failure={failure} />
        </form>
      )}
    </>
  );
}

function Created({ fork: { name, urls, password, warnings } }: { readonly fork: Api.CreatedFork }) {
  return (
    <Card title={texts.created(name)}>
      {warnings.map(forConsole).map((warning) => (
        <Notice key={warning} tone="info">
          {warning}
        </Notice>
      ))}
      {urls.map((url) => (
        <AddressLink key={url} address={{ text: url, url }} />
      ))}
      {password && (
        <p>
          {texts.login(forkUser)} <Command line={password} />
        </p>
      )}
      <a class="button primary" href={linkTo("project", name)}>
        {texts.open}
      </a>
    </Card>
  );
}
