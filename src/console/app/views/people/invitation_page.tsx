/** The page behind an invitation link. Opening it uses nothing up: only the button does. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { AccountSummary } from "../../../../wherry_api/access/routes.ts";
import { type ApiFailure, withRetries } from "../../api.ts";
import { Failure } from "../../components.tsx";
import { hadSession, postSignIn, signIn } from "../../session.ts";
import { useAction } from "../../ui/index.ts";
import { WithCode } from "../../ui/with_code.tsx";
import { SignInCard } from "../sign_in.tsx";
import { NoPasskeys } from "./no_passkeys.tsx";
import { addPasskey, knownObstacle } from "./passkeys.ts";
import { strings } from "./strings.ts";

const text = strings.invitation;

export function InvitationPage({ invitation }: { readonly invitation: string }) {
  const [account, setAccount] = useState<AccountSummary>();
  const [failure, setFailure] = useState<ApiFailure>();
  const [isAccepted, setIsAccepted] = useState(false);
  const { run, isBusy, failure: refusal } = useAction();
  useEffect(() => {
    const describe = () => postSignIn<AccountSummary>("/console/invitation", { invitation });
    withRetries(describe, setFailure).then(setAccount, setFailure);
  }, []);
  const accept = async () => {
    await withRetries(() => signIn({ invitation }));
    history.replaceState(null, "", "/console/");
    setIsAccepted(true);
  };
  if (isAccepted) return <FirstPasskey />;
  if (account === undefined)
    return failure === undefined ? null : (
      <SignInCard title={text.title}>
        <Failure failure={failure} />
        <a class="button" href="/console/">
          {text.toSignIn}
        </a>
      </SignInCard>
    );
  return (
    <SignInCard title={text.welcome(account.name)}>
      <p>{text.intro}</p>
      <ul>
        {account.access.map(strings.access).map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
      <Failure failure={refusal} />
      <button type="button" class="primary" aria-busy={isBusy} onClick={() => run(accept)}>
        {text.accept}
      </button>
      <p class="hint">
        {knownObstacle() === undefined && text.passkeyNext} {hadSession && text.replacesSession}
      </p>
      <p class="hint">
        <WithCode text={text.commandLine} />
      </p>
    </SignInCard>
  );
}

/** The person is signed in by now, so a passkey that fails costs them nothing. */
function FirstPasskey() {
  const [obstacle, setObstacle] = useState(knownObstacle);
  const { run, failure } = useAction();
  const nextStep = useRef<HTMLAnchorElement>(null);
  const register = () =>
    run(async () => {
      const found = await addPasskey();
      if (found === undefined) location.replace("/console/");
      else setObstacle(found);
    });
  useEffect(() => {
    // The button that had the focus is gone.
    nextStep.current?.focus();
    void register();
  }, []);
  return (
    <SignInCard title={text.signedIn}>
      <p role="status">{(obstacle ?? failure) ? text.session : text.waiting}</p>
      {obstacle && <NoPasskeys obstacle={obstacle} />}
      <Failure failure={failure} />
      {failure && (
        <button type="button" class="primary" onClick={register}>
          {text.retry}
        </button>
      )}
      <a ref={nextStep} class={obstacle ? "button primary" : "button"} href="/console/">
        {obstacle ? text.open : text.skip}
      </a>
    </SignInCard>
  );
}
