import { useState } from "preact/hooks";
import { consoleServerParameter } from "../../../wherry_api/networking/console_ingress.ts";
import type { OidcFailure } from "../../oidc_sign_in.ts";
import { ApiFailure, fetchJson, withRetries } from "../api.ts";
import { Failure } from "../components.tsx";
import { sessionKeyStorageName } from "../model/session_key.ts";
import { strings } from "../strings.ts";
import { Icon } from "../ui/index.ts";

/** The host of the OIDC issuer, or "" if there is none. The server writes it into the page. */
const issuer = decodeURIComponent(document.querySelector<HTMLMetaElement>("meta[name=issuer]")?.content ?? "");

const failureMessages: Readonly<Record<OidcFailure, string>> = strings.signIn.failures;

/**
 * Converts an OIDC failure reason from the URL to an error. Unknown reasons are ignored, because an attacker could put
 * any text into a link.
 */
export function oidcFailure(reason: string): ApiFailure | undefined {
  const text = new Map(Object.entries(failureMessages)).get(reason);
  return text === undefined ? undefined : new ApiFailure(401, text);
}

export function SignIn({
  failure,
  onSignedIn,
}: {
  readonly failure?: ApiFailure | undefined;
  readonly onSignedIn: () => void;
}) {
  const [token, setToken] = useState("");
  const [error, setError] = useState(failure);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    withRetries(() => signIn({ token }), setError).then(onSignedIn, setError);
  };
  return (
    <main class="sign-in">
      <h1 class="brand">
        <Icon name="boat" />
        {strings.product}
      </h1>
      {issuer !== "" && (
        <a class="button primary" href="/console/oidc">
          {strings.signIn.withIssuer(issuer)}
        </a>
      )}
      <form onSubmit={submit}>
        <p>
          {strings.signIn.hint.split("`").map((part, at) => (at % 2 === 1 ? <code key={part}>{part}</code> : part))}
        </p>
        <label>
          {strings.signIn.token}
          <input
            type="password"
            autocomplete="off"
            required
            value={token}
            onInput={({ currentTarget }) => setToken(currentTarget.value)}
          />
        </label>
        <button type="submit" class={issuer === "" ? "primary" : undefined}>
          {strings.signIn.submit}
        </button>
        <Failure failure={error} />
      </form>
    </main>
  );
}

/**
 * A random ID for this page load. A sign-in code normally works once, but the server accepts a retry with the same ID,
 * in case the first response was lost.
 */
const pageId = crypto.randomUUID();

/** Signs in with a token, or with the one-time code from a sign-in link. Throws ApiFailure. */
export async function signIn(credential: { readonly token: string } | { readonly code: string }): Promise<void> {
  // If the console is served at a public hostname, the code ends with the IP address of the server that issued it, as
  // in "CODE_192_0_2_11".
  const [code, ...addressOctets] = "code" in credential ? credential.code.split("_") : [];
  const query = addressOctets.length === 0 ? "" : `?${consoleServerParameter}=${addressOctets.join(".")}`;
  const body = JSON.stringify({ ...credential, code, page: pageId });
  const { key } = await fetchJson<{ readonly key: string }>(`/console/session${query}`, { method: "POST", body });
  localStorage.setItem(sessionKeyStorageName, key);
}
