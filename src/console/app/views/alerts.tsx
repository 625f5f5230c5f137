/** Sets up and tests alerts, as `wherry alerts set` does. */
import { useState } from "preact/hooks";
import { type AlertSetup, type AlertTestResults, alertsPath } from "../../../wherry_api/cluster/alerts.ts";
import { fetchJson } from "../api.ts";
import { Card, Command, Failure } from "../components.tsx";
import { usePolled } from "../hooks.ts";
import { strings } from "../strings.ts";
import { Empty, Field, Notice, PageHeader, useAction } from "../ui/index.ts";
import { useUnsavedEdits } from "../unsaved_edits.ts";

const fields = {
  ntfy: {
    label: "ntfy topic",
    hint: "For the ntfy app on your phone. Anyone who guesses the topic can read it.",
    example: "https://ntfy.sh/harbour-7f3a",
  },
  webhook: {
    label: "Webhook",
    hint: "Slack's, Discord's, or any that takes JSON.",
    example: "https://hooks.slack.com/services/…",
  },
  heartbeat: {
    label: "Heartbeat",
    hint: "A server that is down sends no alert. A monitor at this URL tells you of that.",
    example: "https://hc-ping.com/…",
  },
};
const names = ["ntfy", "webhook", "heartbeat"] as const;
const emptyForm = { ntfy: "", webhook: "", heartbeat: "" };

export function AlertsPage() {
  const { value: setup, failure, refresh } = usePolled<AlertSetup>(alertsPath, 30_000);
  const [form, setForm] = useState(emptyForm);
  const [results, setResults] = useState<AlertTestResults>();
  const action = useAction();
  const isEdited = names.some((name) => form[name].trim() !== "");
  useUnsavedEdits(isEdited);
  if (failure?.status === 403) return <Empty icon="lock" title="Only an administrator can set up alerts" />;
  if (setup === undefined) return failure ? <Failure failure={failure} /> : <p class="loading">{strings.loading}</p>;
  const targets = [...setup.receivers, ...(setup.heartbeatHost ? [`heartbeat at ${setup.heartbeatHost}`] : [])];
  const submit = async (event: Event) => {
    event.preventDefault();
    const [ntfy, webhook, heartbeat] = names.map((name) => form[name].trim() || undefined);
    const body = JSON.stringify({ ntfy: ntfy && [ntfy], webhook: webhook && [webhook], heartbeat });
    await action.run(async () => {
      setResults(undefined);
      if (!isEdited && targets.length === 0) throw new Error("Enter at least one URL.");
      setResults(await fetchJson<AlertTestResults>(alertsPath, { method: "POST", body }));
      setForm(emptyForm);
    });
    refresh();
  };
  const invalid = action.failure?.causes.find(({ field }) => names.some((name) => name === field));
  return (
    <form class="alerts" onSubmit={submit}>
      <PageHeader title="Alerts" subtitle="Get a message when a site, a backup or a server fails." />
      {setup.problem !== undefined && <Notice tone="bad">Alerts are failing: {setup.problem}</Notice>}
      <Card title={targets.length > 0 ? "Where alerts go" : "Alerts are off"}>
        {targets.length > 0 && (
          <>
            <ul>
              {targets.map((target) => (
                <li key={target}>{target}</li>
              ))}
            </ul>
            <p class="quiet">A new URL replaces the receivers of its kind. An empty field keeps them.</p>
          </>
        )}
        {names.map((name) => (
          <Field
            key={name}
            label={fields[name].label}
            hint={fields[name].hint}
            error={invalid?.field === name ? `It ${invalid.message}.` : undefined}
          >
            <input
              type="url"
              autocomplete="off"
              placeholder={fields[name].example}
              value={form[name]}
              onInput={({ currentTarget: { value } }) => setForm((before) => ({ ...before, [name]: value }))}
            />
          </Field>
        ))}
        {invalid === undefined && <Failure failure={action.failure} />}
        {results?.map(({ to, problem }) => (
          <Notice key={to} tone={problem === undefined ? "good" : "bad"}>
            {problem === undefined ? `Sent: ${to}` : `Saved, but not sent: ${to}: ${problem}`}
          </Notice>
        ))}
        <button type="submit" class="primary" aria-busy={action.isBusy}>
          {action.isBusy ? "Sending…" : isEdited || targets.length === 0 ? "Save and send a test" : "Send a test"}
        </button>
      </Card>
      <p class="quiet">Email, credentials, quiet hours and removing a receiver need a file:</p>
      <Command line="wherry alerts set -f alerts.yaml" />
    </form>
  );
}
