/** The lines between `wherry up` and a helper. Both run the same executable, so the format needs no version. */
import { deserialize, serialize } from "node:v8";

export interface Call {
  /** The name of an isolated object, or the number of an open file. */
  readonly target: string | number;
  readonly method: string;
  readonly args: readonly unknown[];
}

export interface Reply {
  /** For "open", the file's number. */
  readonly value?: unknown;
  readonly error?: { readonly message: string; readonly code?: string; readonly path?: string };
  readonly isDiskError?: boolean;
}

export const encode = (id: number, message: Call | Reply) => `${serialize([id, message]).toString("base64")}\n`;
export const decode = <T>(line: string): [id: number, message: T] => deserialize(Buffer.from(line, "base64"));
