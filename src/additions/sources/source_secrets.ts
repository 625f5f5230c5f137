/** Where sources are stored. Every server loads this file; the rest of the module is loaded on first use. */

import { sourceSecretPrefix as prefix } from "../wherry_api/deploy/source_secret.ts";

export { secretOfSource, sourceSecrets, sourceSecretType } from "../wherry_api/deploy/source_secret.ts";

export const sourceOfSecret = (secretName: string): string | undefined =>
  secretName.startsWith(prefix) ? secretName.slice(prefix.length) : undefined;
