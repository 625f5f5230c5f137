/** Starts the browser's session. */
import { consoleServerParameter } from "../../wherry_api/networking/console_ingress.ts";
import { ApiFailure, fetchJson } from "./api.ts";
import { dropEarlyResponses } from "./early_responses.ts";
import { sessionKeyStorageName } from "./model/session_key.ts";

/** Whether the page was requested with a session cookie. The server writes it into the page. */
export const hadSession = document.querySelector<HTMLMetaElement>("meta[name=session]")?.content === "true";

/**
 * A random ID for this page load. A sign-in code or an invitation normally works once, but the server accepts a retry
 * with the same ID, in case the first response was lost.
 */
const pageId = crypto.randomUUID();

type Credential =
  | { readonly token: string }
  | { readonly code: string }
  | { readonly invitation: string }
  | { readonly passkey: object };

/** Posts to one of the console's sign-in routes. Throws ApiFailure. */
export function postSignIn<T>(path: string, body: object = {}): Promise<T> {
  return fetchJson<T>(path, { method: "POST", body: JSON.stringify({ ...body, page: pageId }) }).catch((error) => {
    // Here, 429 means too many failed attempts. The user must see that, so `withRetries` must not wait it out.
    throw error instanceof ApiFailure && error.status === 429 ? new ApiFailure(401, error.message) : error;
  });
}

/** Throws ApiFailure. */
export async function signIn(credential: Credential): Promise<void> {
  // If the console is served at a public hostname, the code ends with the IP address of the server that issued it, as
  // in "CODE_192_0_2_11".
  const [code, ...addressOctets] = "code" in credential ? credential.code.split("_") : [];
  const query = addressOctets.length === 0 ? "" : `?${consoleServerParameter}=${addressOctets.join(".")}`;
  const { key } = await postSignIn<{ readonly key: string }>(`/console/session${query}`, { ...credential, code });
  saveSessionKey(key);
}

export function saveSessionKey(key: string): void {
  localStorage.setItem(sessionKeyStorageName, key);
  dropEarlyResponses();
}
