/** What to do about a kind that k3s has built in. Undefined for any other API version. */
export const k3sKindAdvice = (apiVersion: string): string | undefined =>
  apiVersion.startsWith("helm.cattle.io/")
    ? `Install k3s's helm-controller, as the migration guide describes, or use "helm install"`
    : undefined;
