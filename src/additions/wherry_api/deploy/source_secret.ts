/** The Secrets that store Git sources. src/additions/deploy also reads them, to find the source that owns an object. */

export const sourceSecretType = "wherry.io/git-source";
export const sourceSecrets = { namespace: "kube-system", fieldSelector: `type=${sourceSecretType}` } as const;
export const sourceSecretPrefix = "wherry-source-";

export const secretOfSource = (name: string) => ({
  namespace: sourceSecrets.namespace,
  name: `${sourceSecretPrefix}${name}`,
});
