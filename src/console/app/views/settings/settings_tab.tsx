import { useState } from "preact/hooks";
import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { applyChange } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { changeRequestOf, consoleActionsOf, resourceOf } from "../../model/actions.ts";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import {
  type Container,
  type ContainerField,
  containerFields,
  containersOf,
  type FieldEdit,
  fieldProblem,
  fieldsPatch,
  fieldValue,
  hasEditableContainers,
  isAppStopped,
  stopOrStartPatch,
} from "../../model/settings/workload.ts";
import { confirmAction, Field, Icon, Notice, useAction } from "../../ui/index.ts";
import type { AppTabProps } from "../app/tab_props.ts";
import { DeleteCard } from "./delete_card.tsx";
import { noTextAssistance, SaveBar } from "./form_parts.tsx";
import { HelmNotice } from "./managed.tsx";
import { updateWorkload } from "./requests.ts";
import { confirmScale, restartPatch, rollOut } from "./rollout.tsx";
import { strings } from "./strings.ts";

export const SettingsTab = (props: AppTabProps) => <Settings key={props.app.uid} {...props} />;

function Settings({ app, cluster }: AppTabProps) {
  const stopped = isAppStopped(app, cluster.objects.cronJobs);
  return (
    <>
      {hasEditableContainers(app.typeName) ? (
        <HelmNotice app={app} />
      ) : (
        <Notice tone="info">{strings.containersNotEditable(app.kind)}</Notice>
      )}
      <LifecycleCard app={app} stopped={stopped} />
      {hasEditableContainers(app.typeName) && <ContainerForms app={app} />}
      <DeleteCard app={app} />
    </>
  );
}

interface Autoscalers {
  readonly items?: readonly {
    readonly metadata: { readonly name: string };
    readonly spec: { readonly scaleTargetRef: { readonly kind: string; readonly name: string } };
  }[];
}

function LifecycleCard({ app, stopped }: { readonly app: App; readonly stopped: boolean }) {
  const { run: texts } = strings;
  const [replicasInput, setReplicasInput] = useState<string>();
  const [successMessage, setSuccessMessage] = useState<string>();
  const { run, isBusy, failure } = useAction();
  const resource = resourceOf(app.typeName);
  // The console actions, such as "scale" and "restart", that this resource supports through a PATCH request.
  const supportedActions = consoleActionsOf(resource, ["patch"]);
  const autoscalers = usePolled<Autoscalers>(
    supportedActions.includes("scale")
      ? pathOf("autoscaling/v2", "horizontalpodautoscalers", app.namespace)
      : undefined,
    60_000,
  );
  const autoscaler = autoscalers.value?.items?.find(
    ({ spec: { scaleTargetRef: target } }) => target.kind === app.kind && target.name === app.name,
  );
  const runAndShowMessage = (action: () => Promise<string | undefined>) => {
    setSuccessMessage(undefined);
    void run(async () => setSuccessMessage(await action()));
  };
  const replicas = Number(replicasInput ?? app.replicas);
  const scale = (event: SubmitEvent) => {
    event.preventDefault();
    runAndShowMessage(async () => {
      const isConfirmed = await (replicas === 0 ? confirmStop() : confirmScale(resource, [app], replicas));
      if (isConfirmed) await applyChange(changeRequestOf({ verb: "scale", replicas }, resource, app));
      setReplicasInput(undefined);
      return isConfirmed ? texts.scaled(replicas) : undefined;
    });
  };
  const restart = async () => {
    const confirmation = { ...strings.restart, title: strings.restart.title(app.name) };
    const rolloutTiming = await rollOut(app, { confirmation, patch: () => restartPatch(app) });
    return rolloutTiming && (rolloutTiming === "now" ? strings.restart.done : strings.saved[rolloutTiming]);
  };
  const confirmStop = () =>
    confirmAction({
      title: texts.stopTitle(app.name),
      text: app.typeName === "cronjob" ? texts.suspendText : texts.stopText,
      confirmLabel: texts.stop,
    });
  const stopOrStart = async () => {
    if (stopped || (await confirmStop())) await updateWorkload(app, (latest) => stopOrStartPatch(latest, !stopped));
    return undefined;
  };
  const manifestLink = (
    <a href={linkTo("object", resource.groupVersion, resource.plural, app.namespace, app.name)}>{texts.manifest}</a>
  );
  return (
    <Card title={texts.title} actions={manifestLink}>
      {autoscaler && <Notice tone="info">{texts.autoscaler(autoscaler.metadata.name)}</Notice>}
      {supportedActions.includes("scale") && (
        <form class="bar" onSubmit={scale}>
          <label>
            {texts.replicas}
            <input
              type="number"
              required
              min={0}
              max={1000}
              value={replicasInput ?? app.replicas}
              onInput={({ currentTarget }) => setReplicasInput(currentTarget.value)}
            />
          </label>
          <button type="submit">{texts.scale}</button>
          <Command
            line={wherryCommand(["scale", `${app.typeName}/${app.name}`, `--replicas=${replicas}`], app.namespace)}
          />
        </form>
      )}
      {hasEditableContainers(app.typeName) && (
        <div class="buttons" aria-busy={isBusy}>
          {supportedActions.includes("restart") && !stopped && (
            <button type="button" onClick={() => runAndShowMessage(restart)}>
              <Icon name="restart" />
              {strings.restart.confirmLabel}
            </button>
          )}
          <button type="button" class={stopped ? "primary" : undefined} onClick={() => runAndShowMessage(stopOrStart)}>
            <Icon name={stopped ? "play" : "stop"} />
            {stopped ? texts.start : texts.stop}
          </button>
        </div>
      )}
      <Failure failure={failure} />
      {successMessage && <Notice tone="good">{successMessage}</Notice>}
    </Card>
  );
}

function ContainerForms({ app }: { readonly app: App }) {
  const { container: texts } = strings;
  const [edits, setEdits] = useState<readonly FieldEdit[]>([]);
  const [successMessage, setSuccessMessage] = useState<string>();
  const action = useAction();
  const containers = containersOf(app.template);
  const editOf = ({ name }: Container, field: ContainerField) =>
    edits.find((one) => one.container === name && one.field === field);
  const textOf = (container: Container, field: ContainerField) =>
    editOf(container, field)?.value ?? fieldValue(container, field);
  const problemOf = (container: Container, field: ContainerField) =>
    edits.some((one) => one.container === container.name)
      ? fieldProblem(field, (otherField) => textOf(container, otherField))
      : undefined;
  const setField = (container: Container, field: ContainerField, text: string) => {
    const previousEdit = editOf(container, field);
    const edit = {
      container: container.name,
      field,
      before: previousEdit?.before ?? fieldValue(container, field),
      value: text.trim(),
    };
    setSuccessMessage(undefined);
    setEdits([
      ...edits.filter((one) => one !== previousEdit),
      ...(edit.value === fieldValue(container, field) ? [] : [edit]),
    ]);
  };
  const save = async () => {
    const rolloutTiming = await rollOut(app, { patch: (latest) => fieldsPatch(latest, edits) });
    if (rolloutTiming === undefined) return;
    setEdits((current) => current.filter((edit) => !edits.includes(edit)));
    setSuccessMessage(strings.saved[rolloutTiming]);
  };
  const renderField = (container: Container, field: ContainerField) => (
    <Field key={field} label={texts[field]} error={problemOf(container, field)}>
      <input
        {...noTextAssistance}
        placeholder={field === "image" ? undefined : texts.none}
        value={textOf(container, field)}
        onInput={({ currentTarget }) => setField(container, field, currentTarget.value)}
      />
    </Field>
  );
  return (
    <div>
      {containers.map((container) => (
        <Card key={container.name} title={containers.length > 1 ? texts.titleOf(container.name) : texts.title}>
          {renderField(container, "image")}
          <div class="fields">{containerFields.slice(1).map((field) => renderField(container, field))}</div>
          <small>{texts.hint}</small>
        </Card>
      ))}
      <SaveBar
        unsavedCount={edits.length}
        saveLabel={app.pods.length > 0 && app.typeName !== "cronjob" ? strings.saveAndRestart : strings.save}
        action={action}
        successMessage={successMessage}
        isValid={containers.every((container) => containerFields.every((field) => !problemOf(container, field)))}
        save={save}
        discard={() => setEdits([])}
      />
    </div>
  );
}
