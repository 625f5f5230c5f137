import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { strings } from "../strings.ts";
import { showDialog } from "./dialog.ts";
import { Field } from "./field.tsx";

export interface Confirmation {
  readonly title: string;
  /** Explains the action's consequences. */
  readonly text: ComponentChildren;
  /** The label of the confirming button. */
  readonly confirmLabel: string;
  /** If set, the button is disabled until the user has typed this text. */
  readonly typeToConfirm?: string | undefined;
  /** The style of the confirming button (default: "danger"). */
  readonly buttonStyle?: "danger" | "primary";
}

/** Opens a modal dialog. Resolves to false if the user cancels, presses Escape or navigates to another page. */
export async function confirmAction(confirmation: Confirmation): Promise<boolean> {
  const result = await showDialog(confirmation.title, (close) => <ConfirmationForm {...confirmation} close={close} />);
  return result === "confirmed";
}

interface ConfirmationFormProps extends Confirmation {
  readonly close: (result: "confirmed" | "cancelled") => void;
}

/**
 * The dialog's form. The initial focus goes to the text input if there is one, and otherwise to Cancel, so pressing
 * Enter by accident does not confirm the action.
 */
function ConfirmationForm({
  title,
  text,
  confirmLabel,
  typeToConfirm,
  buttonStyle = "danger",
  close,
}: ConfirmationFormProps) {
  const [typed, setTyped] = useState("");
  const canConfirm = typeToConfirm === undefined || typed.trim() === typeToConfirm;
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    if (canConfirm) close("confirmed");
  };
  return (
    <form onSubmit={submit}>
      <h2>{title}</h2>
      <div class="consequences">{text}</div>
      {typeToConfirm !== undefined && (
        <Field label={strings.typeToConfirm(typeToConfirm)}>
          <input
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            value={typed}
            onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          />
        </Field>
      )}
      <div class="buttons">
        <button type="button" onClick={() => close("cancelled")}>
          {strings.browse.cancel}
        </button>
        <button type="submit" class={buttonStyle} disabled={!canConfirm}>
          {confirmLabel}
        </button>
      </div>
    </form>
  );
}
