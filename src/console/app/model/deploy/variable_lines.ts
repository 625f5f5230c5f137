/**
 * Reads the value of a NAME=value line in a form's text box, as in a .env file but without substitution: surrounding
 * quotes and a comment after a space are removed.
 */
export const typedValueOf = (text: string): string =>
  /^(["'])(.*)\1(\s+#.*)?$/.exec(text)?.[2] ?? text.replace(/\s+#.*/, "");
