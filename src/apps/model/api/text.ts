import { decodeWithBom } from "../../../lib/windows/text.ts";
import { DeployError } from "./context.ts";

/** Decodes UTF-8 without its byte order mark. Throws DeployError for any other encoding. */
export function decodeUtf8(path: string, bytes: Uint8Array): string {
  if (bytes.includes(0)) throw new DeployError(`${path} is UTF-16 or binary: save it as UTF-8`);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    const lines = new TextDecoder().decode(bytes).split(/\r\n?|\n/);
    const line = lines.findIndex((text) => text.includes("\uFFFD")) + 1;
    throw new DeployError(`${path}, line ${line}: the text is not UTF-8. Save the file as UTF-8`);
  }
}

/** Decodes a project's file as its own tools do. PowerShell's `pip freeze >` writes UTF-16, for example. */
export function decodeText(bytes: Uint8Array): string {
  return decodeWithBom(bytes).replace(/\r\n?/g, "\n");
}

/**
 * Guesses from the top-level keys whether the text is a Compose file. It uses regular expressions instead of the
 * manifest parser, because that parser limits YAML aliases and could reject a valid Compose file. A key such as
 * `volumes` is enough, because a Compose override file may have no `services`.
 */
export function looksLikeComposeFile(text: string): boolean {
  return (
    /^(services|include|volumes|networks|configs|secrets):/m.test(text) && !/^["']?(apiVersion|kind)\b/m.test(text)
  );
}
