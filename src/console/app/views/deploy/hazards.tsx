import type { Hazard } from "../../../../apps/deploy/plan/hazard.ts";
import { confirmAction, Notice } from "../../ui/index.ts";
import { strings } from "./strings.ts";

type Hazards = readonly Omit<Hazard, "kind">[];

/**
 * Shows a checkbox for each hazard, which is a risk such as data loss that the user must confirm. The browser does not
 * submit the enclosing form until all are checked.
 */
export function HazardCheckboxes({ hazards }: { readonly hazards: Hazards }) {
  if (hazards.length === 0) return null;
  return (
    <Notice tone="bad">
      <strong>{strings.review.hazardsWarning}</strong>
      {hazards.map(({ id, message, remedy, dropped }) => (
        <label key={id} class="choice hazard">
          <input type="checkbox" required />
          <span>
            {dropped ? strings.review.dropped(dropped) : message}
            <small>{dropped ? strings.review.undoHint : remedy}</small>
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
