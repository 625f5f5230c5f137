import { Wording, worded } from "./wording.ts";

/** Something that a user should know. Its code and its values identify it, so that its wording is free to change. */
export interface Note {
  readonly type: "note";
  /** A stable name in PascalCase, such as "NoTrash". */
  readonly code: string;
  readonly text: string;
  /** Set if the console words the note differently. */
  readonly consoleText?: string | undefined;
  /** What the text was filled in with, in its order. */
  readonly values?: readonly string[] | undefined;
}

/** The template starts with the code, which is not part of the text: noteOf`NoTrash: ${name} is deleted for good`. */
export function noteOf([first = "", ...rest]: readonly string[], ...values: readonly unknown[]): Note {
  const [, code = "", start = first] = /^(\w+): (.*)$/s.exec(first) ?? [];
  const { text, consoleText } = worded([start, ...rest], ...values);
  const facts = values.filter((value) => !(value instanceof Wording)).map(String);
  return { type: "note", code, text, ...(consoleText !== text && { consoleText }), values: facts };
}

/** Takes a template as `noteOf` does, and keeps the note. */
export type NoteTag = (...template: Parameters<typeof noteOf>) => void;

export const textsOf = (notes: readonly Note[]): string[] => notes.map(({ text }) => text);

export const uniqueNotes = (notes: readonly Note[]): Note[] => [
  ...new Map(notes.map((one) => [one.text, one])).values(),
];
