import { decodeFile } from "../../../lib/user_files/decode.ts";
import { encodingProblem } from "../../../lib/user_files/encoding_problem.ts";
import { DeployError } from "./context.ts";

/** Decodes YAML or JSON. Throws DeployError if the text would not be exact, because a value could change unnoticed. */
export function decodeExactly(path: string, bytes: Uint8Array): string {
  const text = decodeFile(bytes);
  if (text.includes("\0")) throw new DeployError(`${path} is UTF-16 or binary: save it as UTF-8`);
  const problem = encodingProblem(path, bytes);
  if (problem !== undefined) throw new DeployError(problem);
  return text;
}

/** Decodes a project's file as its own tools do. PowerShell's `pip freeze >` writes UTF-16, for example. */
export function decodeText(bytes: Uint8Array): string {
  return decodeFile(bytes).replace(/\r\n?/g, "\n");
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
