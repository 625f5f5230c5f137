/** Asks before unsaved edits are lost, by a link, by the browser's Back button or by closing the tab. */
import { useLayoutEffect } from "preact/hooks";
import { leaveQuestions } from "./hooks.ts";
import { confirmAction } from "./ui/index.ts";

export const confirmDiscard = () =>
  confirmAction({ title: "Discard your changes?", text: "They are not saved yet.", confirmLabel: "Discard" });

export function useUnsavedEdits(hasEdits: boolean): void {
  useLayoutEffect(() => {
    if (!hasEdits) return undefined;
    // Each form needs an entry of its own.
    const ask = () => confirmDiscard();
    const warn = (event: Event) => event.preventDefault();
    leaveQuestions.add(ask);
    addEventListener("beforeunload", warn);
    return () => {
      leaveQuestions.delete(ask);
      removeEventListener("beforeunload", warn);
    };
  }, [hasEdits]);
}

/** Opens another page without a question, because the edits have been saved. */
export function leaveTo(link: string): void {
  leaveQuestions.clear();
  location.hash = link;
}
