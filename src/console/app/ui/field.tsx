import { type ComponentChildren, cloneElement, isValidElement } from "preact";
import { useState } from "preact/hooks";

interface FieldProps {
  readonly label: string;
  readonly hint?: ComponentChildren;
  readonly error?: string | undefined;
  /** Usually a single `<input>`, `<select>` or `<textarea>`. Any other content is rendered inside the `<label>`. */
  readonly children: ComponentChildren;
}

const controlTags: readonly unknown[] = ["input", "select", "textarea"];
let fieldCount = 0;

export function Field({ label, hint, error, children }: FieldProps) {
  // useId starts again in a dialog, so a label there would point at a control of the page behind it.
  const [id] = useState(() => `field-${++fieldCount}`);
  const notesId = `${id}-notes`;
  return (
    <div class="field">
      {isValidElement(children) && controlTags.includes(children.type) ? (
        <>
          <label for={id}>{label}</label>
          {cloneElement(children, { id, "aria-describedby": notesId, "aria-invalid": error ? true : undefined })}
        </>
      ) : (
        // biome-ignore lint/a11y/noLabelWithoutControl: the control is among the children
        <label>
          {label}
          {children}
        </label>
      )}
      <div id={notesId}>
        {error && (
          <small class="error" role="alert">
            {error}
          </small>
        )}
        {hint && <small>{hint}</small>}
      </div>
    </div>
  );
}
