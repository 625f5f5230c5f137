import type { Hazard } from "../../../../apps/model/objects/hazard.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { confirmAction, Notice } from "../../ui/index.ts";
import { strings } from "./strings.ts";

type Hazards = readonly Omit<Hazard, "kind">[];

interface HazardsProps {
  readonly hazards: Hazards;
  /** Gets the ID of the other answer to a question about a build's file. */
  readonly onAlternative?: (id: string) => void;
}

/**
 * Shows a checkbox for each hazard, which is a risk such as data loss that the user must confirm. The browser does not
 * submit the enclosing form until all are checked.
 */
export function HazardCheckboxes({ hazards, onAlternative }: HazardsProps) {
  if (hazards.length === 0) return null;
  const hasOnlyChoices = onAlternative !== undefined && hazards.every(({ alternativeId }) => alternativeId);
  return (
    <Notice tone="bad">
      <strong>{hasOnlyChoices ? strings.review.choicesWarning : strings.review.hazardsWarning}</strong>
      {hazards.map(({ id, message, remedy, consoleRemedy = remedy, dropped, alternativeId }) => (
        <label key={id} class="choice hazard">
          <input type="checkbox" required />
          <span>
            {dropped ? strings.review.dropped(dropped) : forConsole(message)}
            <small>
              {dropped ? strings.review.undoHint : alternativeId ? strings.review.admitHint : forConsole(consoleRemedy)}
            </small>
            {alternativeId !== undefined && onAlternative !== undefined && (
              <button type="button" class="primary" onClick={() => onAlternative(alternativeId)}>
                {strings.review.leaveOut}
              </button>
            )}
          </span>
        </label>
      ))}
    </Notice>
  );
}

export function confirmHazards(
  hazards: Hazards,
  title: string = strings.review.hazardsTitle,
  confirmLabel: string = strings.review.deploy,
): Promise<boolean> {
  return confirmAction({ title, confirmLabel, text: <HazardCheckboxes hazards={hazards} /> });
}
