/**
 * The names of the Secrets that store Git sources (repositories that Wherry deploys from). Every server loads this file
 * at startup; the rest of this directory is loaded on first use.
 */

import { sourceSecretPrefix as prefix } from "../../../wherry_api/deploy/source_secret.ts";

export {
  sourceSecretListOptions,
  sourceSecretRef as secretOfSource,
  sourceSecretType,
} from "../../../wherry_api/deploy/source_secret.ts";

export const sourceOfSecret = (secretName: string): string | undefined =>
  secretName.startsWith(prefix) ? secretName.slice(prefix.length) : undefined;
