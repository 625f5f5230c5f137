/** Environment variables from files in emptyDir volumes (`fileKeyRef`). */
import { describeError } from "../../env/log.ts";
import type { PodFiles } from "../host.ts";
import { type AnyContainer, ConfigError, type FileKeySelector } from "./environment.ts";

const maxFileBytes = 1 << 20;

/**
 * Returns the first value of `key` in an env file, or "" if there is none. The format is the subset of the shell's
 * syntax that Kubernetes accepts: NAME='value', comments and blank lines. Errors never contain the file's text, which
 * may be secret.
 */
export function envFileValue(text: string, key: string): string {
  const source = text.replaceAll("\r\n", "\n");
  // Matches one entry: a comment, a blank line, NAME= followed by a space (an empty value), or NAME='value'. A quoted
  // value may span lines.
  const entryPattern = /(?:#[^\n]*|([^=\n]*[^=\s])=(?:[ \t][^\n]*|'([^']*)'[ \t]*(?:#[^\n]*)?))?(?:\n|$)/y;
  const indentPattern = /[ \t]*/y;
  for (let offset = 0; offset < source.length; offset = entryPattern.lastIndex) {
    indentPattern.lastIndex = offset;
    indentPattern.test(source);
    entryPattern.lastIndex = indentPattern.lastIndex;
    const match = entryPattern.exec(source);
    if (match === null) throw new Error(`line ${source.slice(0, offset).split("\n").length} is not NAME='value'`);
    if (match[1] === key) return match[2] ?? "";
  }
  return "";
}

/** Reads the values of the container's `fileKeyRef` selectors. Optional values that are missing are omitted. */
export async function readFileKeyValues(
  files: PodFiles,
  container: AnyContainer,
  volumes: ReadonlyMap<string, { readonly path: string }>,
): Promise<ReadonlyMap<FileKeySelector, string>> {
  const values = new Map<FileKeySelector, string>();
  for (const selector of (container.env ?? []).flatMap(({ valueFrom }) => valueFrom?.fileKeyRef ?? [])) {
    const { volumeName, path, key, optional } = selector;
    const volume = volumes.get(volumeName);
    if (volume === undefined) throw new ConfigError(`cannot find the volume "${volumeName}" referenced by FileKeyRef`);
    const fileDescription = `"${path}" of volume "${volumeName}"`;
    let value: string;
    try {
      const bytes = await files.readInside(volume.path, path, maxFileBytes);
      if (bytes === undefined && !optional) throw new Error("it does not exist");
      value = envFileValue(new TextDecoder().decode(bytes), key);
    } catch (error) {
      throw new ConfigError(`couldn't parse env file ${fileDescription}: ${describeError(error)}`);
    }
    if (value !== "") values.set(selector, value);
    else if (!optional) throw new ConfigError(`environment variable key "${key}" not found in file ${fileDescription}`);
  }
  return values;
}
