export const sourceSecretPrefix = "wherry-source-";

/** Where a Git source is stored. */
export const secretOfSource = (name: string) => ({ namespace: "kube-system", name: `${sourceSecretPrefix}${name}` });
