import type { DomainForm } from "../../model/deploy/domain_form.ts";
import { Field } from "../../ui/index.ts";
import { plainTextInputProps } from "./preview_button.tsx";
import { strings } from "./strings.ts";

interface DomainFieldsProps {
  readonly values: DomainForm;
  readonly onChange: (change: Partial<DomainForm>) => void;
}

export function DomainFields({ values, onChange }: DomainFieldsProps) {
  const { domain: texts } = strings;
  return (
    <div class="fields">
      <Field label={texts.host} hint={texts.hostHint}>
        <input
          {...plainTextInputProps}
          inputMode="url"
          placeholder="shop.example.com"
          value={values.host}
          onInput={({ currentTarget }) => onChange({ host: currentTarget.value })}
        />
      </Field>
      <Field label={texts.port} hint={texts.portHint}>
        <input
          type="number"
          min={1}
          max={65_535}
          placeholder={texts.automatic}
          value={values.port}
          onInput={({ currentTarget }) => onChange({ port: currentTarget.value })}
        />
      </Field>
      <Field label={strings.image.tls}>
        <select
          value={values.tls}
          onChange={({ currentTarget }) => onChange({ tls: currentTarget.value === "internal" ? "internal" : "auto" })}
        >
          <option value="auto">{strings.image.tlsModes.auto}</option>
          <option value="internal">{strings.image.tlsModes.internal}</option>
        </select>
      </Field>
    </div>
  );
}
