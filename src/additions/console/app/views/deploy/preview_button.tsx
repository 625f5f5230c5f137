import type { ComponentChildren } from "preact";
import { Failure } from "../../components.tsx";
import { Notice } from "../../ui/index.ts";
import type { RunningAction } from "../../ui/use_action.ts";
import { strings } from "./strings.ts";

interface PreviewButtonProps {
  readonly action: RunningAction;
  readonly problems: readonly string[];
  /** Renders additional content after each problem, such as a button. */
  readonly extra?: (problem: string) => ComponentChildren;
}

/** The footer of a deploy form: the problems from the last preview, and the Preview button. */
export function PreviewButton({ action, problems, extra }: PreviewButtonProps) {
  return (
    <>
      <Failure failure={action.failure} />
      {problems.length > 0 && (
        <Notice tone="bad">
          <strong>{strings.unchangedOnError}</strong>
          {problems.map((problem) => (
            <p key={problem} class="problem">
              {problem} {extra?.(problem)}
            </p>
          ))}
        </Notice>
      )}
      <div class="buttons">
        <button type="submit" class="primary" aria-busy={action.isBusy}>
          {action.isBusy ? strings.previewing : strings.preview}
        </button>
        <span class="quiet">{strings.subtitle}</span>
      </div>
    </>
  );
}

/** Input attributes that turn off autocomplete, capitalisation and spell checking, for values that are not prose. */
export const plainTextInputProps = { autocapitalize: "off", autocomplete: "off", spellcheck: false } as const;
