import type { ComponentChildren } from "preact";
import { Failure } from "../../components.tsx";
import { Notice } from "../../ui/index.ts";
import type { ActionRunner } from "../../ui/use_action.ts";
import { strings } from "./strings.ts";

interface PreviewButtonProps {
  readonly action: ActionRunner;
  readonly problems: readonly string[];
  /** Renders additional content after each problem, such as a button. */
  readonly renderAfterProblem?: (problem: string) => ComponentChildren;
}

/** The footer of a deploy form: the problems from the last preview, and the Preview button. */
export function PreviewButton({ action, problems, renderAfterProblem }: PreviewButtonProps) {
  return (
    <>
      <Failure failure={action.failure} />
      {problems.length > 0 && (
        <Notice tone="bad">
          <strong>{strings.unchangedOnError}</strong>
          {problems.map((problem) => (
            <p key={problem} class="problem">
              {problem} {renderAfterProblem?.(problem)}
            </p>
          ))}
        </Notice>
      )}
      <div class="buttons">
        <button type="submit" class="primary" aria-busy={action.isBusy}>
          {action.isBusy ? strings.previewing : strings.preview}
        </button>
        <span class="quiet">{strings.previewHint}</span>
      </div>
    </>
  );
}

/** Input attributes that turn off autocomplete, capitalisation and spell checking, for values that are not prose. */
export const plainTextInputProps = { autocapitalize: "off", autocomplete: "off", spellcheck: false } as const;
