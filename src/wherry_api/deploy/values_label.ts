/**
 * Labels a Secret or ConfigMap that the web console created for an app's environment variables. The label's value is
 * the app's name.
 */
export const environmentOwnerLabel = "wherry.io/environment-of";

/** Shortens a name to a valid label value, which has at most 63 characters and ends with a letter or a digit. */
export const labelValueOf = (name: string): string => name.slice(0, 63).replace(/[.-]+$/, "");
