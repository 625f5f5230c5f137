import { useEffect, useRef, useState } from "preact/hooks";
import type { Preview } from "../../../../apps/check/preview.ts";
import { objectName } from "../../../../apps/compose/project/names.ts";
import type { AppRequest, Inspection } from "../../../../apps/deploy/protocol/protocol.ts";
import { recordKey, releasesKey } from "../../../../apps/model/record/keys.ts";
import { updatesOf } from "../../../../wherry_api/deploy/updates.ts";
import { Card, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import {
  emptyFileForm,
  type FileForm,
  fileName,
  formOf,
  positionOf,
  rebaseForm,
  requestOf,
  revertsChanges,
  withDotEnvEdits,
} from "../../model/deploy/file_form.ts";
import { type SettingsForm, settingsFormOf } from "../../model/deploy/settings_form.ts";
import { parseRecord } from "../../model/origins.ts";
import { useRecordConfigMaps } from "../../origins.ts";
import { strings as sharedStrings } from "../../strings.ts";
import { Field, Icon, Notice, useAction } from "../../ui/index.ts";
import { useUnsavedEdits } from "../../unsaved_edits.ts";
import type { ViewProps } from "../../view_props.ts";
import { AllSettings } from "../app_settings/cards.tsx";
import { useRowProblem } from "../app_settings/editor.ts";
import { useNamespace } from "../forks/fork_banner.tsx";
import { inspectFiles, previewFiles, problemOf, readNewerTemplate, readSavedRequest } from "./deploy_api.ts";
import { FileEditor } from "./file_editor.tsx";
import { PreviewButton, plainTextInputProps } from "./preview_button.tsx";
import { type Plan, Review } from "./review.tsx";
import { strings } from "./strings.ts";
import { lacksValue, placeholdersFor, Variables } from "./variables.tsx";

const { file: texts } = strings;
const typingPauseMs = 600;
const Loading = () => <p class="loading">{sharedStrings.loading}</p>;

/**
 * The page that deploys a Compose file or manifests. It has these URLs:
 * - #/deploy/file starts with an empty form.
 * - #/deploy/file/NAMESPACE/NAME edits the files that an earlier deploy saved.
 * - #/deploy/file/NAMESPACE/NAME/redeploy opens the preview directly. That deploy replaces the pods even if nothing has
 *   changed.
 * - With /pull or /template in its place, the preview is for newer images, or for the template's current files.
 *   /pull-untried also skips the rehearsal. With /back, it is for bringing a deleted app back.
 */
export function DeployFile({ routeParams: [, savedNamespace = "", savedName, step], namespace, nowMs }: ViewProps) {
  if (savedName) return <EditSavedFiles namespace={savedNamespace} name={savedName} step={step} nowMs={nowMs} />;
  return (
    <FileFormView
      initial={{ ...emptyFileForm, namespace: namespace ?? "" }}
      nowMs={nowMs}
      namespaceFilter={namespace}
    />
  );
}

interface StepProps {
  readonly step?: string | undefined;
  /** Set on the app's own page, whose other tabs have the domains and settings. */
  readonly backLink?: string;
  readonly nowMs: number;
}

export function EditSavedFiles({ namespace, name, ...props }: AppRequest & StepProps) {
  const [saved, setSaved] = useState<FileForm>();
  const { run, failure } = useAction();
  const readSaved = async () => formOf(await readSavedRequest(namespace, name));
  useEffect(() => void run(async () => setSaved(await readSaved())), []);
  if (saved === undefined) return failure ? <Failure failure={failure} /> : <Loading />;
  return <FileFormView initial={saved} readSaved={readSaved} {...props} />;
}

interface FileFormProps extends StepProps {
  readonly initial: FileForm;
  /** Reads the latest saved files. Set only if the form edits the files of an earlier deploy. */
  readonly readSaved?: () => Promise<FileForm>;
  /** The namespace whose saved files are listed (default: all). */
  readonly namespaceFilter?: string | undefined;
}

function FileFormView({ initial, readSaved, step, backLink, nowMs, namespaceFilter }: FileFormProps) {
  const [form, setForm] = useState(initial);
  const [selectedIndex, setSelectedIndex] = useState(0);
  const [inspection, setInspection, services] = useInspection(form);
  const [problems, setProblems] = useState<readonly string[]>([]);
  const [hasNewVariables, setHasNewVariables] = useState(false);
  const [plan, setPlan] = useState<Plan>();
  const [isUpgrade, setIsUpgrade] = useState(false);
  const hasClusterDrifted = revertsChanges(useUneditedPreview(plan === undefined ? readSaved : undefined));
  const rehearsesNewImages = updatesOf(useNamespace(initial.namespace)).some(({ schedule }) => schedule);
  const action = useAction();
  const rowProblem = useRowProblem(form);
  const textarea = useRef<HTMLTextAreaElement>(null);
  /** The saved version on which the user's edits are based. */
  const base = useRef(initial);
  const [deployed, setDeployed] = useState<FileForm>();
  const isSameAs = (other: FileForm | undefined) =>
    other &&
    JSON.stringify(requestOf(form)) ===
      JSON.stringify(requestOf({ ...other, pull: form.pull, skipRehearsal: form.skipRehearsal }));
  const hasEdits = step !== "template" && !isSameAs(base.current) && !isSameAs(deployed);
  useUnsavedEdits(hasEdits && plan === undefined);
  const update = (fields: Partial<FileForm>) => setForm((before) => ({ ...before, ...fields }));
  const [directory, setDirectory] = useState("");
  // As on the command line, the directory names an app whose files do not.
  useEffect(() => {
    if (inspection?.isDockerfileApp && directory !== "" && form.name === "") update({ name: objectName(directory) });
  }, [inspection?.isDockerfileApp, directory]);
  const showPreview = (purpose?: string) => {
    const recreate = purpose === "redeploy" || undefined;
    setProblems([]);
    rowProblem.clear();
    void action.run(async () => {
      // Merge the edits into the latest saved files, because another user may have deployed while the form was open.
      const latest = (await readSaved?.()) ?? base.current;
      const merged = {
        ...withDotEnvEdits(rebaseForm(form, base.current, latest), latest),
        ...(purpose === "pull" && { pull: true }),
        ...(purpose === "pull-untried" && { pull: true, skipRehearsal: true }),
        ...(purpose === "template" && { files: await readNewerTemplate(latest.files) }),
      };
      base.current = latest;
      setForm(merged);
      const request = requestOf(merged);
      if (request === undefined) throw new Error(texts.noFiles);
      const response = await previewFiles({ ...request, recreate });
      const { preview, variables, servicesToBuild } = response;
      const usedVariables = response.isDockerfileApp || response.readsDotEnv ? undefined : variables;
      const wasShown = (name: string) => inspection?.variables.some((one) => one.name === name);
      // The saved files have been deployed without the variables that they lack.
      const hasNewFiles = readSaved === undefined || JSON.stringify(merged.files) !== JSON.stringify(latest.files);
      const foundNewVariables =
        hasNewFiles &&
        variables.some((one) => lacksValue(one) && !wasShown(one.name) && !request.variables?.[one.name]);
      setInspection(response);
      setHasNewVariables(foundNewVariables);
      setIsUpgrade(preview?.hazards.some(({ id }) => id.endsWith(":version")) === true);
      const refusal = problemOf(response);
      if (refusal !== undefined) {
        const edit = { before: latest, after: merged, isDockerfileApp: inspection?.isDockerfileApp === true };
        const previewWith = async (settings: SettingsForm) =>
          problemOf(await previewFiles(requestOf({ ...merged, ...settings }) ?? request));
        const message = await rowProblem.locate(edit, refusal, previewWith);
        setProblems(message === refusal && preview ? preview.problems : [message]);
      } else if (preview !== undefined && (!foundNewVariables || recreate))
        setPlan({
          request: { ...request, ...requestOf(merged, usedVariables, latest.variables), recreate },
          preview,
          servicesToBuild,
        });
    });
  };
  const opensPreview = ["redeploy", "back", "pull", "pull-untried", "template"].includes(step ?? "");
  useEffect(() => void (opensPreview && showPreview(step)), []);
  if (plan !== undefined) {
    // Warn if the deploy would revert changes that were made directly in the cluster. There are two ways to detect
    // this:
    // - A redeploy (`recreate`) applies the saved files unedited, so any change in its preview is such a revert.
    // - A normal deploy uses `hasClusterDrifted`. So does a redeploy that must build images, because its preview has
    //   placeholder image names, which always look like changes.
    const revertsClusterChanges =
      plan.request.recreate && !plan.servicesToBuild?.length ? revertsChanges(plan.preview) : hasClusterDrifted;
    const onBack = () => (opensPreview && backLink ? location.assign(backLink) : setPlan(undefined));
    return (
      <Review
        {...plan}
        revertsClusterChanges={revertsClusterChanges}
        hasEdits={hasEdits}
        nowMs={nowMs}
        onBack={onBack}
        onDeployed={() => setDeployed(form)}
      />
    );
  }
  if (opensPreview && backLink && problems.length === 0 && !hasNewVariables && !action.failure) return <Loading />;

  const submit = (event: Event) => {
    event.preventDefault();
    showPreview();
  };
  const goToLineButton = (problem: string) => {
    const position = positionOf(form.files, problem);
    if (position === undefined) return null;
    const selectLine = () => {
      setSelectedIndex(position.index);
      // Wait for the next render, when the textarea contains the newly selected file.
      requestAnimationFrame(() => {
        const area = textarea.current;
        area?.focus();
        area?.setSelectionRange(position.from, position.to);
        area?.scrollTo(0, (position.line - 4) * Number.parseFloat(getComputedStyle(area).lineHeight));
      });
    };
    return (
      <button type="button" onClick={selectLine}>
        {strings.goToLine(position.line)}
      </button>
    );
  };
  const inputProps = (key: "name" | "namespace" | "profiles") => ({
    ...plainTextInputProps,
    value: form[key],
    onInput: ({ currentTarget }: { readonly currentTarget: HTMLInputElement }) =>
      update({ [key]: currentTarget.value }),
  });
  const checkbox = (key: "pull" | "skipRehearsal") => (
    <label class="choice">
      <input type="checkbox" checked={form[key] === true} onChange={() => update({ [key]: !form[key] })} />
      {texts[key]}
    </label>
  );
  return (
    <form onSubmit={submit}>
      {form.files.every(({ path, text = "" }) => path === "" && text.trim() === "") && (
        <SavedFilesLinks namespace={namespaceFilter} />
      )}
      {hasClusterDrifted && <Notice tone="warning">{strings.review.revertWarning}</Notice>}
      <FileEditor
        files={form.files}
        selectedIndex={selectedIndex}
        inspection={inspection}
        textarea={textarea}
        onChange={(files, index) => {
          update({ files });
          setSelectedIndex(index);
        }}
        onUpload={setDirectory}
      />
      <Variables
        variables={inspection?.variables ?? []}
        values={form.variables}
        canAdd={inspection?.isDockerfileApp || inspection?.readsDotEnv}
        onChange={(name, value) =>
          setForm((before) => ({ ...before, variables: { ...before.variables, [name]: value } }))
        }
      />
      {!backLink && (
        <AllSettings
          editor={{
            values: form,
            onChange: (change) => update(settingsFormOf({ ...form, ...change })),
            problem: rowProblem.problem,
            services: services.map((name) => ({ name })),
            isDockerfileApp: inspection?.isDockerfileApp === true,
          }}
          domainVariable={
            inspection?.variables.find((one) => one.isMainDomain && !one.isInEnvFile && !form.variables[one.name])?.name
          }
          isSourceCode={!form.files.some((one) => /(docker|container)file/i.test(fileName(one)))}
        />
      )}
      <Card title={texts.project}>
        <div class="fields">
          {!backLink && (
            <Field label={texts.name} hint={texts.nameHint}>
              <input
                {...inputProps("name")}
                required={inspection?.isDockerfileApp}
                maxLength={63}
                placeholder={inspection?.project}
              />
            </Field>
          )}
          {(!inspection?.isDockerfileApp || form.profiles !== "") && (
            <Field label={texts.profiles} hint={texts.profilesHint}>
              <input {...inputProps("profiles")} />
            </Field>
          )}
        </div>
        <label class="choice">
          <input
            type="checkbox"
            checked={form.rehearse === true}
            onChange={() => update({ rehearse: !form.rehearse })}
          />
          {texts.rehearse}
        </label>
        {(form.rehearse || rehearsesNewImages || isUpgrade) && checkbox("skipRehearsal")}
        {readSaved && checkbox("pull")}
        {(inspection?.isDockerfileApp || form.files.some(({ text = "" }) => /\bbuild"?:/.test(text))) && (
          <label class="choice">
            <input type="checkbox" checked={form.noCache} onChange={() => update({ noCache: !form.noCache })} />
            {texts.noCache}
          </label>
        )}
        {form.files.some(({ text = "" }) => /\bbuild"?:/.test(text)) && (
          <label class="choice">
            <input
              type="checkbox"
              checked={form.buildsNamedImages}
              onChange={() => update({ buildsNamedImages: !form.buildsNamedImages })}
            />
            {texts.buildsNamedImages}
          </label>
        )}
        <label class="choice">
          <input type="checkbox" checked={form.prune} onChange={() => update({ prune: !form.prune })} />
          {texts.prune}
        </label>
        {!backLink && (
          <details>
            <summary>{strings.moreOptions}</summary>
            <Field label={strings.namespace} hint={texts.namespaceHint}>
              <input {...inputProps("namespace")} />
            </Field>
          </details>
        )}
      </Card>
      {hasNewVariables && <Notice tone="info">{texts.variablesRequired}</Notice>}
      <PreviewButton action={action} problems={problems} renderAfterProblem={goToLineButton} />
    </form>
  );
}

/**
 * Previews the saved files, which shows how the cluster differs from them. While `readSaved` is undefined, the hook
 * keeps its last result. It checks again when `readSaved` becomes defined.
 */
export function useUneditedPreview(readSaved: (() => Promise<FileForm>) | undefined): Preview | undefined {
  const [preview, setPreview] = useState<Preview>();
  useEffect(() => {
    const check = async () => {
      const request = readSaved && requestOf(await readSaved());
      if (request !== undefined) setPreview((await previewFiles(request)).preview);
    };
    // Ignore failures here, because the user's own preview reports them.
    check().catch(() => undefined);
  }, [readSaved === undefined]);
  return preview;
}

/**
 * Asks the server which variables and files the project needs. A request is sent when the user pauses typing. At most
 * one request is in flight.
 */
function useInspection(form: FileForm) {
  const [inspection, setInspection] = useState<Inspection>();
  // A refused preview does not list the services, and they are needed to correct it.
  const [services, setServices] = useState<readonly string[]>([]);
  const queue = useRef<Promise<unknown>>(Promise.resolve());
  useEffect(() => {
    const request = requestOf({ ...form, ...settingsFormOf({}) });
    if (request === undefined) return setInspection(undefined);
    let isCurrent = true;
    const inspect = async () => {
      // Ignore failures here, because the user's own preview reports them.
      const result = isCurrent && (await inspectFiles(request).catch(() => undefined));
      if (!result || !isCurrent) return;
      setInspection(result);
      const variables = { ...placeholdersFor(result.variables), ...request.variables };
      const needsValues = result.services === undefined && result.variables.some(lacksValue);
      const complete = needsValues ? await inspectFiles({ ...request, variables }).catch(() => undefined) : result;
      if (isCurrent) setServices(complete?.services ?? []);
    };
    const timer = setTimeout(() => {
      queue.current = queue.current.then(inspect);
    }, typingPauseMs);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [form.files, form.profiles, form.buildsNamedImages]);
  return [inspection, setInspection, services] as const;
}

/** Links to the saved files of the apps that are not from Git. */
function SavedFilesLinks({ namespace }: { readonly namespace: string | undefined }) {
  const apps = useRecordConfigMaps(namespace).items.flatMap(({ metadata, data }) =>
    parseRecord(data?.[recordKey]).flatMap(({ id, owner }) =>
      owner.type === "source" || data?.[releasesKey] === undefined
        ? []
        : { ...id, namespace: metadata.namespace ?? "" },
    ),
  );
  if (apps.length === 0) return null;
  return (
    <Card title={texts.savedFilesTitle}>
      <div class="buttons">
        {apps.map(({ type, namespace: own, name }) => (
          <a key={`${own}/${type}/${name}`} class="button" href={linkTo("deploy", "file", own, name)}>
            <Icon name="edit" />
            {texts.edit(own === name ? name : `${name} (${own})`)}
          </a>
        ))}
      </div>
    </Card>
  );
}
