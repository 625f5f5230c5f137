/** Components shared by the settings forms. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { Failure } from "../../components.tsx";
import { Badge, Field, Icon, Notice, type useAction } from "../../ui/index.ts";
import { useUnsavedEdits } from "../../unsaved_edits.ts";
import { strings } from "./strings.ts";

/** A line break at the end of a hidden value goes unnoticed, so it takes Shift+Enter. */
function ignoreEnter(event: KeyboardEvent): void {
  if (event.key === "Enter" && !event.shiftKey) event.preventDefault();
}

const { value: texts } = strings;

/**
 * Input attributes that turn off autocomplete, automatic capitalization and spell checking. Spell checking is turned
 * off because a browser's spell checker may send the text to a cloud service.
 */
export const noTextAssistance = { autocomplete: "off", autocapitalize: "off", spellcheck: false } as const;

interface ValueRowProps {
  readonly name: string;
  readonly note?: ComponentChildren;
  readonly value: string | undefined;
  /** The text to show if `value` is undefined. */
  readonly placeholder?: string;
  readonly isMasked: boolean;
  /** The kind of unsaved change to this row. Undefined if the row is unchanged. */
  readonly state?: keyof typeof texts.states | undefined;
  /** Undefined if the value cannot be changed. */
  readonly onChange?: ((value: string) => void) | undefined;
  /** Undefined if the row cannot be removed. */
  readonly onRemove?: (() => void) | undefined;
  readonly onUndo?: () => void;
}

export const changeTones = { new: "good", changed: "info", removed: "bad" } as const;

/** One key or variable with its value. A masked value is not put in the DOM until the user reveals it. */
export function ValueRow({
  name,
  note,
  value,
  placeholder,
  isMasked,
  state,
  onChange,
  onRemove,
  onUndo,
}: ValueRowProps) {
  const [isRevealed, setRevealed] = useState(false);
  const isHidden = isMasked && !isRevealed;
  return (
    <li class="value-row">
      <div>
        <span class="mono">{name}</span> {state && <Badge tone={changeTones[state]}>{texts.states[state]}</Badge>}
        {note && <small>{note}</small>}
      </div>
      {state === "removed" ? (
        <span />
      ) : isHidden ? (
        <span class="masked" aria-hidden="true">
          {"\u2022".repeat(10)}
        </span>
      ) : (
        <textarea
          {...noTextAssistance}
          rows={1}
          onKeyDown={ignoreEnter}
          aria-label={texts.labelOf(name)}
          placeholder={value === undefined ? placeholder : undefined}
          readOnly={onChange === undefined}
          value={value ?? ""}
          onInput={({ currentTarget }) => onChange?.(currentTarget.value)}
        />
      )}
      <div class="buttons">
        {isMasked && state !== "removed" && (
          <button
            type="button"
            class="quiet"
            aria-label={`${isHidden ? texts.show : texts.hide} ${name}`}
            onClick={() => setRevealed(isHidden)}
          >
            {isHidden ? texts.show : texts.hide}
          </button>
        )}
        {state !== undefined ? (
          <button type="button" class="quiet" aria-label={`${texts.undo} ${name}`} onClick={onUndo}>
            {texts.undo}
          </button>
        ) : (
          onRemove && (
            <button type="button" class="quiet" aria-label={`${texts.remove} ${name}`} onClick={onRemove}>
              <Icon name="trash" />
            </button>
          )
        )}
      </div>
    </li>
  );
}

interface AddRowProps {
  /** Returns an error message, or undefined if the name is valid. */
  readonly validateName: (name: string) => string | undefined;
  /** Returns the default state of the "Secret" checkbox. The form has that checkbox only if this function is given. */
  readonly suggestsSecret?: (name: string, value: string) => boolean;
  readonly add: (name: string, value: string, isSecret: boolean) => void;
}

export function AddRow({ validateName, suggestsSecret, add }: AddRowProps) {
  const [{ name, value, secretChoice, error }, setDraft] = useState<{
    name: string;
    value: string;
    /** The state of the "Secret" checkbox, once the user has changed it. */
    secretChoice?: boolean;
    error?: string;
  }>({ name: "", value: "" });
  const update = (change: object) => setDraft((before) => ({ ...before, error: "", ...change }));
  const isSecret = secretChoice ?? suggestsSecret?.(name, value) ?? false;
  useUnsavedEdits(name + value !== "");
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const problem = validateName(name.trim());
    if (problem !== undefined) return update({ error: problem });
    add(name.trim(), value, isSecret);
    setDraft({ name: "", value: "" });
  };
  return (
    <form class="value-row add-row" onSubmit={submit}>
      <Field label={texts.name} error={error} hint={name !== "" && !error && texts.notAddedHint}>
        <input
          {...noTextAssistance}
          class="mono"
          value={name}
          onInput={({ currentTarget }) => update({ name: currentTarget.value })}
        />
      </Field>
      <Field label={texts.value}>
        <textarea
          {...noTextAssistance}
          rows={1}
          onKeyDown={ignoreEnter}
          value={value}
          onInput={({ currentTarget }) => update({ value: currentTarget.value })}
        />
      </Field>
      <div class="buttons">
        {suggestsSecret && (
          <label class="choice">
            <input
              type="checkbox"
              checked={isSecret}
              onChange={({ currentTarget }) => update({ secretChoice: currentTarget.checked })}
            />
            {strings.environment.secret}
          </label>
        )}
        <button type="submit">{texts.add}</button>
      </div>
    </form>
  );
}

interface SaveBarProps {
  readonly unsavedCount: number;
  readonly saveLabel: string;
  readonly action: ReturnType<typeof useAction>;
  /** The message to show after a successful save. */
  readonly successMessage?: string | undefined;
  readonly isValid?: boolean;
  readonly save: () => Promise<unknown>;
  readonly discard: () => void;
  readonly children?: ComponentChildren;
}

/** A bar with Save and Discard buttons, which stays visible while there are unsaved changes. */
export function SaveBar({
  unsavedCount,
  saveLabel,
  action,
  successMessage,
  isValid = true,
  save,
  discard,
  children,
}: SaveBarProps) {
  const hasChanges = unsavedCount > 0;
  useUnsavedEdits(hasChanges);
  if (!hasChanges && successMessage === undefined) return null;
  return (
    <div class="save-bar">
      {hasChanges ? (
        <div class="card">
          <Failure failure={action.failure} />
          {children}
          <div class="buttons">
            <button
              type="button"
              class="primary"
              disabled={!isValid}
              aria-disabled={action.isBusy}
              onClick={() => action.run(save)}
            >
              {saveLabel}
            </button>
            <button type="button" disabled={action.isBusy} onClick={() => action.run(async () => discard())}>
              {strings.discard}
            </button>
            <span class="quiet">{strings.unsaved(unsavedCount)}</span>
          </div>
        </div>
      ) : (
        <Notice tone="good">{successMessage}</Notice>
      )}
    </div>
  );
}
