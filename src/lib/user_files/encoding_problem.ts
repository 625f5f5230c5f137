import { isUtf8 } from "node:buffer";
import { decodeFile } from "./decode.ts";

/**
 * Says where `decodeFile` has replaced a byte, so that a value would change unnoticed. `withoutComment` leaves out the
 * part of a line where that does no harm.
 */
export function encodingProblem(
  path: string,
  bytes: Uint8Array,
  withoutComment = (line: string): string => line,
): string | undefined {
  if (isUtf8(bytes)) return undefined;
  const lines = decodeFile(bytes).split(/\r\n?|\n/);
  const line = lines.findIndex((one) => withoutComment(one).includes("\uFFFD")) + 1;
  return line === 0 ? undefined : `${path}, line ${line}: the text is not UTF-8. Save the file as UTF-8`;
}
