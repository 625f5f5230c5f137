import { parseDomainText } from "../../../../compose/domain_text.ts";
import { templateFileOf } from "../../../../compose/template/header.ts";
import { type DeployRequest, generatedValuesLabel } from "../../../../deploy/route/protocol.ts";
import { loginOf, loginUrlOf } from "../../../../templates/login.ts";
import { Card, Command } from "../../components.tsx";
import { useLiveObjects } from "../../hooks.ts";
import type { LiveObject } from "../../live_objects.ts";
import { pathOf } from "../../model/paths.ts";
import { type ConfigObject, decodeValue } from "../../model/settings/entries.ts";
import { Field } from "../../ui/index.ts";
import { strings } from "./strings.ts";

/** Appears as soon as a deploy has stored the generated values. */
export function Login({ request, namespace }: { readonly request: DeployRequest; readonly namespace: string }) {
  const selector = encodeURIComponent(`${generatedValuesLabel}=${request.name}`);
  const path = `${pathOf("v1", "secrets", namespace)}?labelSelector=${selector}`;
  const [secret] = useLiveObjects<LiveObject & ConfigObject>(path).items;
  const generated = Object.entries(secret?.data ?? {}).map(([name, value]) => [name, decodeValue("Secret", value)]);
  const { text = "" } = templateFileOf(request.files) ?? {};
  const rows = loginOf(text, { ...Object.fromEntries(generated), ...request.variables });
  if (secret === undefined || rows.length === 0) return null;
  const url = loginUrlOf(text, parseDomainText(request.host ?? "").host);
  const link = url && (
    <a href={url} target="_blank" rel="noreferrer">
      {strings.loginPage}
    </a>
  );
  return (
    <Card title={strings.login} actions={link}>
      <div class="fields variables">
        {rows.map(([label, value]) => (
          <Field key={label} label={label}>
            <input class="mono" readOnly value={value} onFocus={({ currentTarget }) => currentTarget.select()} />
          </Field>
        ))}
      </div>
      <p class="quiet">{strings.loginHint}</p>
      <Command line={`wherry template login ${request.name}${namespace === request.name ? "" : ` -n ${namespace}`}`} />
    </Card>
  );
}
