import { useState } from "preact/hooks";
import { ApiFailure, applyChange } from "../api.ts";
import { Command, Failure } from "../components.tsx";
import {
  type Action,
  type ActionVerb,
  changeRequestOf,
  commandsOf,
  consoleActionsOf,
  holdsData,
  parseLabelAction,
  type Resource,
  type Target,
} from "../model/actions.ts";
import { strings } from "../strings.ts";
import { confirmAction } from "../ui/index.ts";
import { confirmScale } from "./settings/rollout.tsx";

interface BulkActionsProps {
  readonly kind: Resource;
  /** The API verbs that the kind has, and that the user may use. */
  readonly verbs: readonly string[];
  readonly targets: readonly Target[];
  /** Called after an action, with the targets for which it failed. */
  readonly onDone: (failed: readonly Target[]) => void;
}

const { browse: texts } = strings;
const concurrency = 8;

export const confirmDelete = (resource: Resource, kind: string, name: string) =>
  confirmAction({
    title: texts.deleteTitle(kind, name),
    text: texts.deleteWarning,
    confirmLabel: texts.verbs.delete,
    typeToConfirm: holdsData(resource) ? name : undefined,
  });

/** Applies one action to all selected rows, after showing the equivalent commands. */
export function BulkActions({ kind, verbs, targets, onDone }: BulkActionsProps) {
  const [verb, setVerb] = useState<ActionVerb>();
  const [argument, setArgument] = useState("");
  const [outcome, setOutcome] = useState<ApiFailure | string>();
  const [isBusy, setBusy] = useState(false);
  const action = verb && actionOf(verb, argument);
  const run = async (event: SubmitEvent) => {
    event.preventDefault();
    if (action === undefined) return;
    if (action.verb === "scale") {
      const isConfirmed = await confirmScale(kind, targets, action.replicas).catch((error: Error) =>
        setOutcome(error instanceof ApiFailure ? error : new ApiFailure(400, error.message)),
      );
      if (!isConfirmed) return;
    }
    const names = targets.map(({ name }) => name).join(", ");
    if (action.verb === "delete" && holdsData(kind) && !(await confirmDelete(kind, kind.plural, names))) return;
    setBusy(true);
    const queue = [...targets];
    const failures = new Map<Target, string>();
    const runWorker = async () => {
      for (let target = queue.shift(); target !== undefined; target = queue.shift()) {
        const currentTarget = target;
        await applyChange(changeRequestOf(action, kind, currentTarget)).catch((error: Error) =>
          failures.set(currentTarget, error.message),
        );
      }
    };
    await Promise.all(Array.from({ length: concurrency }, runWorker));
    const summary = texts.done(targets.length - failures.size, targets.length);
    const reasons = [...failures].slice(0, 10).map(([{ name }, reason]) => `${name}: ${reason}`);
    setOutcome(failures.size === 0 ? summary : new ApiFailure(400, [summary, ...reasons].join("\n")));
    setBusy(false);
    setVerb(undefined);
    onDone([...failures.keys()]);
  };
  const toggleVerb = (chosenVerb: ActionVerb) => {
    setVerb(chosenVerb === verb ? undefined : chosenVerb);
    setArgument("");
    setOutcome(undefined);
  };
  if (targets.length === 0 && outcome === undefined) return null;
  return (
    <form class="card bulk" onSubmit={run}>
      {outcome instanceof ApiFailure ? <Failure failure={outcome} /> : outcome && <p role="status">{outcome}</p>}
      {targets.length > 0 && (
        <div class="bar">
          <b>{targets.length === 1 ? targets[0]?.name : texts.selectedCount(targets.length)}</b>
          {consoleActionsOf(kind, verbs).map((availableVerb) => (
            <button
              key={availableVerb}
              type="button"
              aria-pressed={availableVerb === verb}
              onClick={() => toggleVerb(availableVerb)}
            >
              {texts.verbs[availableVerb]}
            </button>
          ))}
        </div>
      )}
      {targets.length > 0 && verb !== undefined && (
        <div class="bar">
          {(verb === "label" || verb === "scale") && (
            <input
              aria-label={texts.prompts[verb]}
              placeholder={texts.prompts[verb]}
              value={argument}
              onInput={({ currentTarget }) => setArgument(currentTarget.value)}
            />
          )}
          <button type="submit" class={verb === "delete" ? "danger" : ""} disabled={isBusy || action === undefined}>
            {texts.submit(texts.verbs[verb], targets.length)}
          </button>
          {action && commandsOf(action, kind, targets).map((line) => <Command key={line} line={line} />)}
        </div>
      )}
    </form>
  );
}

function actionOf(verb: ActionVerb, argument: string): Action | undefined {
  if (verb === "label") return parseLabelAction(argument);
  if (verb === "scale") return /^\d{1,4}$/.test(argument) ? { verb, replicas: Number(argument) } : undefined;
  return verb === "restart" ? { verb, at: new Date().toISOString() } : { verb };
}
