import { describeError } from "../env/log.ts";
import { namespaceKind } from "../kinds/core/namespace.ts";
import { type Bundle, implicitNamespace } from "./bundle.ts";
import { ProjectApply } from "./compose/project_apply.ts";
import { type DeployContext, DeployError } from "./context.ts";
import { waitUntilEstablished } from "./definitions.ts";
import { failureTexts } from "./failure_text.ts";
import { keyOf, type Manifest, refOf } from "./manifest.ts";
import { type Applied, applyObject, createObject, deleteObject } from "./objects.ts";
import { type Preview, type PreviewOptions, preview } from "./preview.ts";
import type { DeploymentRecord } from "./record/record.ts";

export interface ApplyBundleOptions extends PreviewOptions {
  /** Called after the first checks have passed, before anything is written. `mustRecreate` is called again after it. */
  readonly onPreviewed?: ((preview: Preview) => Promise<void>) | undefined;
  /** Called after all checks have passed and the namespaces exist, before the first other object is applied. */
  readonly onChecked?: ((preview: Preview) => Promise<void>) | undefined;
}

export interface ApplyResult {
  /** All objects were applied. For a Compose project, no service failed to start either. */
  readonly isOk: boolean;
  /** They were also reported as events. */
  readonly errors: readonly string[];
  readonly preview: Preview;
  /** With the UIDs, and after a failure with what is still there. Undefined for unnamed manifests. */
  readonly record: DeploymentRecord | undefined;
}

/**
 * Rejects with DeployError, and changes nothing, if the preview has problems. After that, an object that fails does
 * not stop the others, except those that depend on it.
 */
export async function applyBundle(
  given: DeployContext,
  bundle: Bundle,
  options: ApplyBundleOptions = {},
): Promise<ApplyResult> {
  const errors: string[] = [];
  const context: DeployContext = {
    ...given,
    report: (event) => {
      if (event.type === "error") errors.push(event.text);
      return given.report(event);
    },
  };
  const { checked, created } = await prepare(context, bundle, options);
  for (const text of checked.notes) await context.report({ type: "note", text });
  for (const manifest of created) await context.report({ type: "object", object: refOf(manifest), action: "created" });
  await options.onChecked?.(checked);

  const { namespace, project, manifests } = bundle;
  const steps =
    project === undefined ? undefined : new ProjectApply(context, { namespace, project, manifests }, options);
  // The preview has reported the server's warnings.
  const applyOne = (manifest: Manifest) =>
    applyObject(context, manifest, { resetsVariables: true, warn: () => undefined });
  let isComplete = true;
  for (const manifest of manifests.filter((one) => options.only?.(one) !== false && !created.includes(one))) {
    try {
      const applied = await (steps?.apply(manifest, applyOne) ?? applyOne(manifest));
      await context.report({ type: "object", object: refOf(manifest), action: actionOf(applied) });
      if (manifest.kind.kind === "CustomResourceDefinition") await waitUntilEstablished(context, manifest);
    } catch (error) {
      context.signal?.throwIfAborted();
      isComplete = false;
      for (const text of failureTexts(manifest, error)) await context.report({ type: "error", text });
    }
  }
  // After a failure, the previous version may still need its routes and Secrets.
  if (steps !== undefined && isComplete) {
    await steps.removeUnused();
    await steps.reportOutcomes();
  }
  return { isOk: errors.length === 0, errors, preview: checked, record: undefined };
}

/** A patch can be empty after the server has normalised it, for example for `stringData` or `cpu: 0.5`. */
function actionOf({ word, before, object }: Applied): Applied["word"] {
  const isSame = before !== undefined && before.metadata?.resourceVersion === object.metadata?.resourceVersion;
  return isSame ? "unchanged" : word;
}

const rejection = (problems: readonly string[]) =>
  new DeployError(`nothing was changed, because${problems.length === 1 ? " " : ":\n  "}${problems.join("\n  ")}`);

/**
 * Checks the bundle and creates its new namespaces. Admission policies and webhooks cannot judge an object until its
 * namespace exists, so the checks then run again. If they fail, the empty namespaces are deleted.
 */
async function prepare(
  context: DeployContext,
  bundle: Bundle,
  options: PreviewOptions,
): Promise<{ readonly checked: Preview; readonly created: readonly Manifest[] }> {
  const checked = await preview(context, bundle, options);
  if (checked.problems.length > 0) throw rejection(checked.problems);
  const isNew = (manifest: Manifest) =>
    checked.changes.some(({ object, action }) => action === "create" && keyOf(object) === keyOf(refOf(manifest)));
  const namespaces = [implicitNamespace(bundle) ?? [], bundle.manifests]
    .flat()
    .filter((one) => one.kind === namespaceKind && isNew(one));
  if (namespaces.length === 0) return { checked, created: [] };
  const uids = new Map<Manifest, string | undefined>();
  try {
    for (const manifest of namespaces) uids.set(manifest, (await createObject(context.api, manifest)).metadata?.uid);
    const { problems, notes } = await preview(context, bundle, options);
    if (problems.length > 0) throw rejection(problems);
    return { checked: { ...checked, notes }, created: namespaces };
  } catch (error) {
    for (const [manifest, uid] of uids)
      await deleteObject(context.api, manifest, { uid }).catch((cause: unknown) =>
        context.report({
          type: "note",
          text: `the empty namespace ${manifest.name} was created and cannot be deleted: ${describeError(cause)}`,
        }),
      );
    throw error;
  }
}
