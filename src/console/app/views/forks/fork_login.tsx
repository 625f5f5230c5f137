import type { passwordSecretName as SecretName } from "../../../../apps/load/fork/routes.ts";
import type { forkUser as ForkUser } from "../../../../wherry_api/storage/fork_api.ts";
import { Command } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { pathOf } from "../../model/paths.ts";
import { type ConfigObject, decodeValue } from "../../model/settings/entries.ts";
import { strings } from "./strings.ts";

// The files that define these cannot be loaded in a browser.
export const forkUser: typeof ForkUser = "fork";
const secretName: typeof SecretName = "wherry-fork-password";

interface LoginProps {
  readonly namespace: string;
  readonly mayRead: boolean | undefined;
}

/** Shows the fork's own password on request, if it has one. */
export function ForkLogin({ namespace, mayRead }: LoginProps) {
  const { value } = usePolled<ConfigObject>(
    mayRead ? pathOf("v1", "secrets", namespace, secretName) : undefined,
    60_000,
  );
  const password = decodeValue("Secret", value?.data?.password ?? "");
  return (
    <>
      <p class="quiet footnote">{strings.fixedDomains}</p>
      {password && (
        <details class="footnote">
          <summary>{strings.showPassword}</summary>
          <p>{strings.form.login(forkUser)}</p>
          <Command line={password} />
        </details>
      )}
    </>
  );
}
