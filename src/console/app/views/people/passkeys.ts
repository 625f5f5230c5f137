/** The browser's side of WebAuthn. */
import {
  browserSupportsWebAuthn,
  type PublicKeyCredentialCreationOptionsJSON,
  type PublicKeyCredentialRequestOptionsJSON,
  startAuthentication,
  startRegistration,
} from "@simplewebauthn/browser";
import { withRetries } from "../../api.ts";
import { allowsPasskeys, deviceLabel } from "../../model/passkeys.ts";
import { postSignIn, signIn } from "../../session.ts";
import { strings } from "./strings.ts";

const text = strings.passkeys;

/** Why this page cannot have a passkey. */
export type Obstacle = keyof typeof text.unavailable;

/** An untrusted certificate is not known in advance: only the browser's refusal reveals it. */
export function knownObstacle(): Obstacle | undefined {
  if (!allowsPasskeys(location.hostname)) return "address";
  return browserSupportsWebAuthn() ? undefined : "browser";
}

/** Chromium reports it under the same name as a cancellation, so only its message differs. */
const isCertificateError = ({ name, message }: Error) => name === "SecurityError" || /certificate/i.test(message);

/** Registers a passkey for the signed-in person, or returns why none is possible. Throws if it was not created. */
export async function addPasskey(): Promise<Obstacle | undefined> {
  const obstacle = knownObstacle();
  if (obstacle !== undefined) return obstacle;
  const optionsJSON = await postSignIn<PublicKeyCredentialCreationOptionsJSON>("/console/passkeys/challenge");
  const passkey = await startRegistration({ optionsJSON }).catch((error: Error) => error);
  if (passkey instanceof Error) {
    if (isCertificateError(passkey)) return "certificate";
    // This device already has one of the person's passkeys, for example because it syncs them.
    if (passkey.name === "InvalidStateError") return undefined;
    throw new Error(text.notCreated);
  }
  await withRetries(() => postSignIn("/console/passkeys", { passkey, label: deviceLabel(navigator.userAgent) }));
  return undefined;
}

export async function signInWithPasskey(): Promise<void> {
  if (!browserSupportsWebAuthn()) throw new Error(text.unavailable.browser);
  const optionsJSON = await postSignIn<PublicKeyCredentialRequestOptionsJSON>("/console/challenge");
  const passkey = await startAuthentication({ optionsJSON }).catch((error: Error) => {
    throw new Error(isCertificateError(error) ? text.unavailable.certificate : text.notChosen);
  });
  await signIn({ passkey });
}
