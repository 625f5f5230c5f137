import type { DomainForm } from "../../model/deploy/domain_form.ts";
import { Field } from "../../ui/index.ts";
import { DomainHint, TlsOptions } from "./domain_hint.tsx";
import { DomainOptions } from "./domain_options.tsx";
import { plainTextInputProps } from "./preview_button.tsx";
import { strings } from "./strings.ts";

interface DomainFieldsProps {
  readonly values: DomainForm;
  readonly onChange: (change: Partial<DomainForm>) => void;
  readonly isDockerfileApp?: boolean | undefined;
  /** An app that runs an image has the settings of a Dockerfile app, except for those of a build. */
  readonly isImageApp?: boolean;
  /** A generated Dockerfile has no other context or target. */
  readonly isSourceCode?: boolean;
  /** Shows the fields for further domains, redirects and access even if they are empty. */
  readonly isExpanded?: boolean;
}

const { domain: texts } = strings;

const textPropsOf =
  ({ values, onChange }: DomainFieldsProps) =>
  (key: Exclude<keyof DomainForm, "passwords" | "tls" | "httpsRedirect" | "failover" | "syncWrites">) => ({
    ...plainTextInputProps,
    value: values[key],
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      onChange({ [key]: currentTarget.value }),
  });

/** All of an app's settings, other than its variables and profiles. */
export const DomainFields = (props: DomainFieldsProps) => (
  <>
    <AddressFields {...props} />
    <ServiceFields {...props} />
  </>
);

export function AddressFields({ values, onChange, isExpanded = false }: DomainFieldsProps) {
  const textProps = textPropsOf({ values, onChange });
  return (
    <>
      <div class="fields wide">
        <Field
          label={texts.host}
          hint={<DomainHint text={texts.hostHint} host={values.host} onChange={(host) => onChange({ host })} />}
        >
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
            value={values.tls || "auto"}
            onChange={({ currentTarget }) =>
              onChange({ tls: currentTarget.value === "internal" ? "internal" : "auto" })
            }
          >
            <TlsOptions host={values.host} />
          </select>
        </Field>
        <Field label={texts.probe} hint={texts.probeHint}>
          <input {...textProps("probe")} placeholder="/" />
        </Field>
      </div>
      <DomainOptions values={values} onChange={onChange} isExpanded={isExpanded} />
    </>
  );
}

export function ServiceFields({ values, onChange, isDockerfileApp, isImageApp, isSourceCode }: DomainFieldsProps) {
  const textProps = textPropsOf({ values, onChange });
  // A field with a value stays visible, so that the user can clear it.
  const hasBuildValues = [values.buildArgs, values.buildContext, values.target].some(Boolean);
  return (
    <div class="fields wide">
      {(isDockerfileApp || Boolean(values.databases || values.releaseCommand)) && (
        <>
          <Field label={texts.databases} hint={texts.databasesHint}>
            <input {...textProps("databases")} />
          </Field>
          <Field label={texts.releaseCommand} hint={texts.releaseCommandHint}>
            <textarea {...textProps("releaseCommand")} rows={2} />
          </Field>
        </>
      )}
      {(isDockerfileApp || values.startCommand !== "") && (
        <Field label={texts.startCommand} hint={texts.startCommandHint}>
          <input {...textProps("startCommand")} placeholder={texts.automatic} />
        </Field>
      )}
      {((isDockerfileApp && !isImageApp) || values.procfile !== "") && (
        <Field label="Procfile">
          <select value={values.procfile} onChange={({ currentTarget }) => onChange({ procfile: currentTarget.value })}>
            <option value="">{texts.procfileChoices.off}</option>
            <option value="on">{texts.procfileChoices.on}</option>
          </select>
        </Field>
      )}
      {Boolean(values.releaseCommand || values.releaseTimeout) && (
        <Field label={texts.releaseTimeout}>
          <input {...textProps("releaseTimeout")} placeholder="25m" />
        </Field>
      )}
      <Field label={texts.scale} hint={texts.scaleHint}>
        <input {...textProps("scale")} placeholder="web=2" />
      </Field>
      <Field label={texts.updateOrder} hint={texts.updateOrderHint}>
        <input {...textProps("updateOrder")} placeholder="web=start-first" />
      </Field>
      <Field label={texts.failover} hint={texts.failoverHint}>
        <select
          value={values.syncWrites ? "sync" : values.failover}
          onChange={({ currentTarget: { value } }) =>
            onChange({ failover: value && "on", syncWrites: value === "sync" ? "on" : "" })
          }
        >
          <option value="">{texts.failoverChoices.off}</option>
          <option value="on">{texts.failoverChoices.on}</option>
          <option value="sync">{texts.failoverChoices.sync}</option>
        </select>
      </Field>
      <Field label={texts.continuousBackup} hint={texts.continuousBackupHint}>
        <select
          value={values.continuousBackup}
          onChange={({ currentTarget: { value } }) => onChange({ continuousBackup: value })}
        >
          <option value="">{texts.continuousBackupChoices.automatic}</option>
          <option value="on">{texts.continuousBackupChoices.on}</option>
          <option value="off">{texts.continuousBackupChoices.off}</option>
        </select>
      </Field>
      <Field label={texts.schedules} hint={texts.schedulesHint}>
        <textarea
          {...textProps("schedules")}
          rows={2}
          placeholder={`${isDockerfileApp ? "" : "web/"}cleanup=0 3 * * * ./cleanup`}
        />
      </Field>
      {((isDockerfileApp && !isImageApp) || hasBuildValues) && (
        <>
          {(!isSourceCode || Boolean(values.buildContext || values.target)) && (
            <>
              <Field label={texts.buildContext} hint={texts.buildContextHint}>
                <input {...textProps("buildContext")} />
              </Field>
              <Field label={texts.target} hint={texts.targetHint}>
                <input {...textProps("target")} />
              </Field>
            </>
          )}
          <Field label={texts.buildArgs} hint={texts.buildArgsHint}>
            <textarea {...textProps("buildArgs")} rows={2} placeholder="NAME=value" />
          </Field>
        </>
      )}
      {(isDockerfileApp || values.volumes !== "") && (
        <Field label={texts.volumes} hint={texts.volumesHint}>
          <textarea {...textProps("volumes")} rows={2} placeholder="data:/var/lib/app" />
        </Field>
      )}
    </div>
  );
}
