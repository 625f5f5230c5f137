/** The console's entry point: signs in, then renders the page layout. */
import { render } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { consoleRedirectMarker } from "../../wherry_api/networking/console_ingress.ts";
import { ApiFailure, loadCurrentUser, whenSignedOut, withRetries } from "./api.ts";
import { Frame } from "./frame.tsx";
import { lazyView } from "./lazy.tsx";
import { hadSession, saveSessionKey, signIn } from "./session.ts";
import { strings } from "./strings.ts";
import { addStyleNonces } from "./style_nonce.ts";
import { oidcFailure, SignIn } from "./views/sign_in.tsx";

/** Matches the URL fragment of a sign-in link from `wherry console`, or of the redirect after an OIDC sign-in. */
const signInFragment = /^#(code|key|failed)=(\w+)$/;
const invitationFragment = /^#invite=(.*)$/;

const InvitationPage = lazyView(async () => (await import("./views/people/people_pages.ts")).InvitationPage);

function Console() {
  // `user` is the user's name, or one of these values:
  // - undefined: the sign-in state is not known yet.
  // - "": the user is signed in, but the name has not loaded yet.
  // - null: the user is signed out.
  const [user, setUser] = useState<string | null | undefined>(
    hadSession && !signInFragment.test(location.hash) ? "" : undefined,
  );
  const [failure, setFailure] = useState<ApiFailure>();
  const loadUser = () => withRetries(loadCurrentUser).then(setUser, () => setUser(null));
  useLayoutEffect(() => {
    const [, parameter, value = ""] = signInFragment.exec(location.hash) ?? [];
    // Remove the sign-in code or session key from the URL and from the browser's history.
    if (parameter !== undefined) history.replaceState(null, "", "/console/");
    if (parameter === "key") saveSessionKey(value);
    if (parameter === "failed") setFailure(oidcFailure(value));
    const signingIn = parameter === "code" ? withRetries(() => signIn({ code: value })) : Promise.resolve();
    void signingIn.catch(setFailure).then(loadUser);
  }, []);
  useLayoutEffect(
    () =>
      whenSignedOut(() => {
        if (user) setFailure(new ApiFailure(401, strings.signIn.ended));
        setUser(null);
      }),
    [user],
  );
  if (user === undefined) return null;
  if (user === null) return <SignIn key={failure?.message} failure={failure} onSignedIn={loadUser} />;
  return <Frame user={user} />;
}

// Reload the page if the user pastes a sign-in link into a tab that already shows the console. The browser does not
// reload by itself, because only the URL fragment changes.
addEventListener("hashchange", () => {
  if (signInFragment.test(location.hash) || invitationFragment.test(location.hash)) location.reload();
});
if (location.search === `?${consoleRedirectMarker}`) history.replaceState(null, "", `/console/${location.hash}`);
addStyleNonces();
document.body.replaceChildren();
const [, invitation] = invitationFragment.exec(location.hash) ?? [];
render(invitation === undefined ? <Console /> : <InvitationPage invitation={invitation} />, document.body);
