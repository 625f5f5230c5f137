/** On a Secret or ConfigMap that the console created for an app's variables: the app's name. */
export const valuesLabel = "wherry.io/environment-of";

/** A label value has at most 63 characters, and ends with a letter or a digit. */
export const labelValueOf = (name: string): string => name.slice(0, 63).replace(/[.-]+$/, "");
