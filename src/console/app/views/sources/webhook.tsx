/**
 * The cards that connect a source (a Git repository that the cluster deploys from) to its Git provider. One card sets
 * up the push webhook, and the other sets up commit statuses.
 */
import { useState } from "preact/hooks";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import { shortCommit } from "../../../../apps/sources/definition/source_text.ts";
import type { WebhookChange, WebhookSetup } from "../../../../apps/sources/definition/webhook.ts";
import { fetchJson } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { confirmAction, Field, Notice, useAction } from "../../ui/index.ts";
import { plainTextInputProps } from "../deploy/preview_button.tsx";
import { sendSourceRequest, sourcePath } from "./source_api.ts";
import { ago } from "./source_parts.tsx";
import { strings } from "./strings.ts";

interface ProviderCardProps {
  readonly source: Source;
  readonly nowMs: number;
  readonly onChanged: () => void;
}

export function WebhookCard({ source: { name, webhook, spec }, nowMs, onChanged }: ProviderCardProps) {
  const { webhook: texts } = strings;
  const [setup, setSetup] = useState<WebhookSetup>();
  const { run, isBusy, failure } = useAction();
  // Enables the webhook if necessary, and shows its URL and secret.
  const setUpAndShow = async (change: WebhookChange = {}) =>
    setSetup(
      await fetchJson<WebhookSetup>(sourcePath(name, "webhook"), { method: "POST", body: JSON.stringify(change) }),
    );
  const rotate = async () => {
    if (await confirmAction(texts.rotate)) await setUpAndShow({ rotate: true });
  };
  const disable = async () => {
    if (!(await confirmAction(texts.disable))) return;
    await sendSourceRequest("DELETE", [name, "webhook"]);
    setSetup(undefined);
  };
  const button = (title: string, action: () => Promise<void>) => (
    <button type="button" disabled={isBusy} onClick={() => run(action).then(onChanged)}>
      {title}
    </button>
  );
  const delivery = webhook?.lastDelivery;
  return (
    <Card title={texts.title}>
      <p>
        {webhook === undefined && texts.pollingHint(spec.intervalSeconds)}
        {webhook && (delivery ? texts.delivered(ago(delivery.at, nowMs), delivery.result) : texts.noDelivery)}
      </p>
      {webhook && setup && <WebhookValues setup={setup} />}
      <Failure failure={failure} />
      <div class="buttons">
        {!(webhook && setup) && button(webhook ? texts.show : texts.enable, setUpAndShow)}
        {webhook && button(texts.rotate.confirmLabel, rotate)}
        {webhook && button(texts.disable.confirmLabel, disable)}
      </div>
    </Card>
  );
}

function WebhookValues({ setup: { url, path, secret } }: { readonly setup: WebhookSetup }) {
  const { webhook: texts } = strings;
  return (
    <>
      <p>{texts.instructions}</p>
      <dl class="source-summary">
        {[
          [texts.url, url ?? location.origin + path],
          [texts.secret, secret],
        ].map(([title, value = ""]) => (
          <div key={title} class="webhook-value">
            <dt>{title}</dt>
            <dd>
              <Command line={value} />
            </dd>
          </div>
        ))}
      </dl>
      {url === undefined && <Notice tone="warning">{texts.noHostname}</Notice>}
    </>
  );
}

export function CommitStatusCard({ source: { name, commitStatus }, nowMs, onChanged }: ProviderCardProps) {
  const { commitStatus: texts } = strings;
  const { run, isBusy, failure } = useAction();
  const send = (method: string, body?: object) =>
    void run(() => sendSourceRequest(method, [name, "commit-status"], body)).then(onChanged);
  const submit = (event: SubmitEvent & { readonly currentTarget: HTMLFormElement }) => {
    event.preventDefault();
    send("PUT", Object.fromEntries([...new FormData(event.currentTarget)].filter(([, value]) => value !== "")));
  };
  const report = commitStatus?.lastReport;
  return (
    <Card title={texts.title}>
      {commitStatus === undefined ? (
        <details>
          <summary>{texts.setupPrompt}</summary>
          <form class="source-form" onSubmit={submit}>
            <div class="fields">
              <Field label={texts.token} hint={texts.tokenHint}>
                <input name="token" type="password" autocomplete="new-password" required />
              </Field>
              <Field label={texts.provider}>
                <select name="provider">
                  {Object.entries(texts.providers).map(([value, title]) => (
                    <option key={value} value={value}>
                      {title}
                    </option>
                  ))}
                </select>
              </Field>
              <Field label={texts.apiUrl}>
                <input name="apiUrl" {...plainTextInputProps} placeholder={texts.providers[""]} />
              </Field>
            </div>
            <button type="submit" disabled={isBusy}>
              {texts.enable}
            </button>
          </form>
        </details>
      ) : (
        <>
          <p class="source-message">
            {texts.reportingTo(commitStatus.apiUrl)}{" "}
            {report && texts.reported(shortCommit({ id: report.commit }), report.state, ago(report.at, nowMs))}
          </p>
          {commitStatus.error && <Notice tone="bad">{commitStatus.error}</Notice>}
          <button type="button" disabled={isBusy} onClick={() => send("DELETE")}>
            {texts.disable}
          </button>
        </>
      )}
      <Failure failure={failure} />
    </Card>
  );
}
