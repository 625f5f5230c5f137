import { type Disk, DiskError } from "../env/disk.ts";
import { decodeFile } from "../lib/user_files/decode.ts";
import { encodingProblem } from "../lib/user_files/encoding_problem.ts";
import { maxTextBytes, tooLargeText } from "../lib/user_files/limit.ts";

/** Reads a file that the user named. On failure, throws an error with the path and a readable reason. */
export async function readUserFile(disk: Pick<Disk, "readFile">, path: string): Promise<Uint8Array> {
  try {
    return await disk.readFile(path);
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause;
    const reasons: Readonly<Record<string, string>> = {
      ENOENT: "no such file or directory",
      EISDIR: "it is a directory",
      EACCES: "permission denied",
    };
    throw new Error(`error reading ${path}: ${reasons[cause.code] ?? cause.code}`);
  }
}

/** Decodes a configuration file. Throws if it is too large to parse in a moment. */
export function decodeUserFile(path: string, bytes: Uint8Array): string {
  requireConfigurationSize(path, bytes);
  // A comment in another encoding does no harm, but a value would reach the app damaged.
  const problem = /\.ya?ml$/.test(path) ? encodingProblem(path, bytes, withoutYamlComment) : undefined;
  if (problem !== undefined) throw new Error(problem);
  return decodeFile(bytes);
}

const withoutYamlComment = (line: string): string => line.replace(/("[^"]*"|'[^']*')|(?:^|\s)#.*/g, "$1");

export function requireConfigurationSize(path: string, bytes: Uint8Array): void {
  if (bytes.length > maxTextBytes)
    throw new Error(`${tooLargeText(path)} for a configuration file. Put large data in an image or a volume`);
}

export const readUserText = async (disk: Pick<Disk, "readFile">, path: string): Promise<string> =>
  decodeUserFile(path, await readUserFile(disk, path));
