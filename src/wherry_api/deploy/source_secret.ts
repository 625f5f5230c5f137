/**
 * Identifies the Secrets that store Git sources (repositories that the cluster deploys from). src/apps/check
 * reads these Secrets to find out which source owns an object.
 */

export const sourceSecretType = "wherry.io/git-source";
export const sourceSecretListOptions = { namespace: "kube-system", fieldSelector: `type=${sourceSecretType}` } as const;
export const sourceSecretPrefix = "wherry-source-";

export const sourceSecretRef = (name: string) => ({
  namespace: sourceSecretListOptions.namespace,
  name: `${sourceSecretPrefix}${name}`,
});
