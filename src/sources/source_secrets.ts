/** Where sources are stored. Every server loads this file; the rest of the module is loaded on first use. */

import { sourceSecretPrefix as prefix } from "../kinds/meta/source_secret.ts";

export const sourceSecretType = "wherry.io/git-source";

export const sourceSecrets = { namespace: "kube-system", fieldSelector: `type=${sourceSecretType}` } as const;

export { secretOfSource } from "../kinds/meta/source_secret.ts";

export const sourceOfSecret = (secretName: string): string | undefined =>
  secretName.startsWith(prefix) ? secretName.slice(prefix.length) : undefined;
