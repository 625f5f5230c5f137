/** Reads the comments at the top of a template's Compose file. The web console imports this file. */

const marker = "# wherry-template: ";

/** The line stays in an app's saved files, so that every later deploy knows where they came from. */
export const withTemplateName = (name: string, text: string): string => `${marker}${name}\n${text}`;

export const templateNameOf = (text: string): string | undefined =>
  text.startsWith(marker) ? /^\S+/.exec(text.slice(marker.length))?.[0] : undefined;

/** Returns the Compose file that came from a template, if the files have one. */
export const templateFileOf = (files: readonly { readonly text?: string | undefined }[] = []) =>
  files.flatMap(({ text = "" }) => {
    const name = templateNameOf(text);
    return name === undefined ? [] : { name, text };
  })[0];

/** Removes the characters that could control a terminal or reorder the text around them. */
export const plainText = (text: string): string => text.replace(/[\p{Cc}\p{Cf}]/gu, "").slice(0, 300);

/** Returns the values of the "# key: value" lines that precede the YAML. */
export function headerOf(text: string): ReadonlyMap<string, string> {
  const header = new Map<string, string>();
  for (const line of text.split("\n", 100)) {
    if (!/^\s*(#|$)/.test(line)) break;
    const [, key, value = ""] = /^# ?([\w-]+):(.*)/.exec(line) ?? [];
    if (key !== undefined && !header.has(key)) header.set(key, plainText(value.trim()));
  }
  return header;
}

/** If the header of another author's template declares no login, the app's domains get a password for this user. */
export const domainUser = "owner";
/** The generated value that has that password. */
export const domainPasswordVariable = "WHERRY_DOMAIN_PASSWORD";
