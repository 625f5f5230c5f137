/** Where sources are stored. Every server loads this file; the rest of the module is loaded on first use. */

export const sourceSecretType = "wherry.io/git-source";

export const sourceSecrets = { namespace: "kube-system", fieldSelector: `type=${sourceSecretType}` } as const;

const prefix = "wherry-source-";

export const secretOfSource = (name: string) => ({ namespace: sourceSecrets.namespace, name: `${prefix}${name}` });

export const sourceOfSecret = (secretName: string): string | undefined =>
  secretName.startsWith(prefix) ? secretName.slice(prefix.length) : undefined;
