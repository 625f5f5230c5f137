import { useState } from "preact/hooks";
import type { OidcFailure } from "../../oidc_sign_in.ts";
import { ApiFailure, call, steadily } from "../api.ts";
import { Failure } from "../components.tsx";
import { words } from "../strings.ts";

/** The OIDC issuer that users can sign in with, which the server writes into the page. */
const issuer = decodeURIComponent(document.querySelector<HTMLMetaElement>("meta[name=issuer]")?.content ?? "");

const reasons: Readonly<Record<OidcFailure, string>> = words.signIn.failures;

/** In the page's own words: anybody can write an address. */
export function issuerFailure(why: string): ApiFailure | undefined {
  const text = new Map(Object.entries(reasons)).get(why);
  return text === undefined ? undefined : new ApiFailure(401, text);
}

export function SignIn({
  failure,
  signedIn,
}: {
  readonly failure?: ApiFailure | undefined;
  readonly signedIn: () => void;
}) {
  const [token, setToken] = useState("");
  const [refusal, setRefusal] = useState(failure);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    steadily(() => signIn({ token }), setRefusal).then(signedIn, setRefusal);
  };
  return (
    <main class="sign-in">
      <h1>{words.product}</h1>
      {issuer !== "" && (
        <a class="button" href="/console/oidc">
          {words.signIn.at(issuer)}
        </a>
      )}
      <form onSubmit={submit}>
        <p>{words.signIn.hint}</p>
        <label>
          {words.signIn.token}
          <input
            type="password"
            autocomplete="off"
            required
            value={token}
            onInput={({ currentTarget }) => setToken(currentTarget.value)}
          />
        </label>
        <button type="submit">{words.signIn.submit}</button>
        <Failure failure={refusal} />
      </form>
    </main>
  );
}

/** A code signs in one page: to this one it is good again when the answer was lost on its way. */
const page = crypto.randomUUID();

/** By a token, or by the code of a link. Rejects with ApiFailure. */
export async function signIn(by: { readonly token: string } | { readonly code: string }): Promise<void> {
  await call("/console/session", { method: "POST", body: JSON.stringify({ ...by, page }) });
}
