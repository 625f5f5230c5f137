import type { Subject } from "./observation.ts";

/** Builds a wherry command line, quoted so that it can be pasted into a shell. */
export function command(words: readonly string[], namespace?: string | undefined): string {
  const all = namespace === undefined ? words : [...words, "-n", namespace];
  return ["wherry", ...all].map(quoted).join(" ");
}

/** Quotes one shell argument if necessary. */
export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

export function target({ word, name }: Pick<Subject, "word" | "name">): string {
  return `${word}/${name}`;
}
