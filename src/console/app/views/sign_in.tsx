import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { OidcFailure } from "../../oidc_sign_in.ts";
import { ApiFailure, withRetries } from "../api.ts";
import { Failure } from "../components.tsx";
import { allowsPasskeys } from "../model/passkeys.ts";
import { signIn } from "../session.ts";
import { strings } from "../strings.ts";
import { Field, Icon, useAction } from "../ui/index.ts";
import { WithCode } from "../ui/with_code.tsx";

const text = strings.signIn;

/** The host of the OIDC issuer, or "" if there is none. The server writes it into the page. */
const issuer = decodeURIComponent(document.querySelector<HTMLMetaElement>("meta[name=issuer]")?.content ?? "");

const failureMessages: Readonly<Record<OidcFailure, string>> = text.failures;

/**
 * Converts an OIDC failure reason from the URL to an error. Unknown reasons are ignored, because an attacker could put
 * any text into a link.
 */
export function oidcFailure(reason: string): ApiFailure | undefined {
  const message = new Map(Object.entries(failureMessages)).get(reason);
  return message === undefined ? undefined : new ApiFailure(401, message);
}

/** The layout of the pages that need no session. */
export function SignInCard({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <main class="sign-in">
      <b class="brand">
        <Icon name="boat" />
        {strings.product}
      </b>
      <h1>{title}</h1>
      {children}
    </main>
  );
}

interface SignInProps {
  readonly failure?: ApiFailure | undefined;
  readonly onSignedIn: () => void;
}

export function SignIn({ failure, onSignedIn }: SignInProps) {
  const [token, setToken] = useState("");
  const [error, setError] = useState(failure);
  const passkey = useAction();
  const offersPasskey = allowsPasskeys(location.hostname);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    withRetries(() => signIn({ token }), setError).then(onSignedIn, setError);
  };
  const askForPasskey = () => {
    setError(undefined);
    void passkey.run(() => import("./people/passkeys.ts").then((it) => it.signInWithPasskey()).then(onSignedIn));
  };
  return (
    <SignInCard title={text.title}>
      <Failure failure={error ?? passkey.failure} />
      {offersPasskey && (
        <button type="button" class="primary" onClick={askForPasskey}>
          <Icon name="key" />
          {text.withPasskey}
        </button>
      )}
      {issuer !== "" && (
        <a class={offersPasskey ? "button" : "button primary"} href="/console/oidc">
          {text.withIssuer(issuer)}
        </a>
      )}
      <p class="hint">
        <WithCode text={text.ownerHint} />
      </p>
      <p class="hint">{offersPasskey ? text.guestHint : text.guestHintAtAddress}</p>
      <form onSubmit={submit}>
        <Field label={text.token}>
          <input
            type="password"
            autocomplete="off"
            required
            value={token}
            onInput={({ currentTarget }) => setToken(currentTarget.value)}
          />
        </Field>
        <button type="submit">{text.submit}</button>
      </form>
    </SignInCard>
  );
}
