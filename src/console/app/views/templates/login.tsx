import { useState } from "preact/hooks";
import { domainPasswordVariable, domainUser, templateFileOf } from "../../../../apps/compose/project/header.ts";
import { objectName } from "../../../../apps/compose/project/names.ts";
import { parseDomainText } from "../../../../apps/compose/syntax/domain_text.ts";
import type { DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import { generatedValuesLabel } from "../../../../apps/model/record/secret_names.ts";
import { generatedLogin } from "../../../../apps/model/settings/password_hash.ts";
import { domainLoginOf, loginOf, loginUrlOf } from "../../../../apps/templates/login.ts";
import { Card, Failure } from "../../components.tsx";
import { useLiveObjects } from "../../hooks.ts";
import type { LiveObject } from "../../live_objects.ts";
import { pathOf } from "../../model/paths.ts";
import { type ConfigObject, decodeValue } from "../../model/settings/entries.ts";
import { Field } from "../../ui/index.ts";
import { strings } from "./strings.ts";

interface LoginProps {
  readonly request: DeployRequest;
  readonly namespace: string;
}

function useLogin({ request, namespace }: LoginProps, isEnabled: boolean, isNewApp = false) {
  const selector = encodeURIComponent(`${generatedValuesLabel}=${objectName(request.name ?? "")}`);
  const path = isEnabled ? `${pathOf("v1", "secrets", namespace)}?labelSelector=${selector}` : undefined;
  const secrets = useLiveObjects<LiveObject & ConfigObject>(path);
  const data = Object.entries(secrets.items[0]?.data ?? {});
  const generated = Object.fromEntries(data.map(([name, value]) => [name, decodeValue("Secret", value) ?? ""]));
  const { text = "" } = templateFileOf(request.files) ?? {};
  // The server adds the domain's password to the request for a new app.
  const password = isNewApp ? generated[domainPasswordVariable] : undefined;
  const passwords = password ? { "*": generatedLogin(domainUser, password) } : request.passwords;
  const rows = [...domainLoginOf(generated, passwords), ...loginOf(text, { ...generated, ...request.variables })];
  const url = loginUrlOf(text, parseDomainText(request.host ?? "").host, request.httpsRedirect, passwords);
  const link = url && (
    <a href={url} target="_blank" rel="noreferrer">
      {strings.loginPage}
    </a>
  );
  return { secrets, rows, link };
}

function LoginFields({ rows, hint }: { readonly rows: ReturnType<typeof loginOf>; readonly hint: string }) {
  if (rows.length === 0) return <p>{strings.noLogin}</p>;
  return (
    <>
      <div class="fields variables">
        {rows.map(([label, value]) => (
          <Field key={label} label={label}>
            <input class="mono" readOnly value={value} onFocus={({ currentTarget }) => currentTarget.select()} />
          </Field>
        ))}
      </div>
      <p class="quiet">{hint}</p>
    </>
  );
}

/** Appears as soon as a deploy has stored the generated values. */
export function Login(props: LoginProps) {
  const { secrets, rows, link } = useLogin(props, true, /* isNewApp */ true);
  if (secrets.items.length === 0 || rows.length === 0) return null;
  return (
    <Card title={strings.login} actions={link}>
      <LoginFields rows={rows} hint={strings.loginHint} />
    </Card>
  );
}

/** Renders nothing unless the app is from a template. The password is read only after a click. */
export function LoginOnRequest(props: LoginProps) {
  const [isRequested, setRequested] = useState(false);
  const { secrets, rows, link } = useLogin(props, isRequested);
  if (templateFileOf(props.request.files) === undefined) return null;
  return (
    <Card title={strings.login} actions={link}>
      {secrets.loaded ? (
        <LoginFields rows={rows} hint={strings.firstLoginHint} />
      ) : (
        <button type="button" disabled={isRequested} onClick={() => setRequested(true)}>
          {strings.showLogin}
        </button>
      )}
      <Failure failure={secrets.failure} />
    </Card>
  );
}
