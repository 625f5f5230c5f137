/**
 * The UI strings of the YAML editor. They are separate from the other strings to keep the console's initial download
 * small.
 */
export const editorStrings = {
  // The heading for each validation state: "fine" means valid, and "wrong" means invalid.
  validationStates: { checking: "Checking...", fine: "The manifest is valid.", wrong: "The manifest is invalid" },
  line: (line: number) => `Line ${line}:`,
  keyboardHint: "Press Ctrl+Space for suggestions. To leave the editor, press Escape and then Tab.",
  secondColon: "A value must not contain a colon and a space. Put the value in quotes, or correct the indentation.",
  unknownAlias: (name: string) =>
    `*${name} refers to an anchor, but there is no &${name} above it. If it is text, put it in quotes.`,
  notAnObject: "A manifest must be a map with apiVersion, kind and metadata.",
  unknownField: (name: string, suggestion: string | undefined) =>
    `Unknown field "${name}".${suggestion === undefined ? "" : ` Did you mean "${suggestion}"?`}`,
  wrongType: (expectedType: string, actualType: string) => `This must be of type ${expectedType}, not ${actualType}.`,
  quotingHint: " Put it in quotes.",
  oneOf: (values: readonly unknown[]) => `Allowed values: ${values.join(", ")}.`,
  required: (fields: readonly string[]) => `Required fields: ${fields.join(", ")}.`,
  leadingZero: (literal: string) => `Write 0o${literal.slice(1)} if this is octal; otherwise remove the leading zero.`,
} as const;
