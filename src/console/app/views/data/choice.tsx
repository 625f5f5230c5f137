import type { ComponentChildren } from "preact";

interface ChoiceProps {
  /** The name of the radio group. If it is omitted, the input is a checkbox. */
  readonly group?: string;
  /** If undefined, the input is uncontrolled. */
  readonly checked?: boolean;
  readonly disabled?: boolean;
  readonly onChange: (checked: boolean) => void;
  readonly children: ComponentChildren;
}

export function Choice({ group, checked, disabled = false, onChange, children }: ChoiceProps) {
  return (
    <label class="option">
      <input
        type={group === undefined ? "checkbox" : "radio"}
        name={group}
        checked={checked}
        disabled={disabled}
        onChange={({ currentTarget }) => onChange(currentTarget.checked)}
      />
      <span>{children}</span>
    </label>
  );
}
