/** Something that a user should know. Code decides by `code` and `about`, so that the text is free to change. */
export interface Note {
  /** A stable name in PascalCase, such as "NoTrash". */
  readonly code: string;
  readonly text: string;
  /** Tells notes with one code apart: the service, volume or value that the note is about. */
  readonly about?: string | undefined;
}

export const noteOf = (code: string, text: string, about?: string): Note => ({ code, text, about });
