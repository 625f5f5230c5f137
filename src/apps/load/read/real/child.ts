/**
 * The entry point of the child process that parses uploaded deploy files (see isolated_reader.ts). It reads a
 * DeployInput from standard input, and prints the ReadResult.
 */
import { buffer } from "node:stream/consumers";
import { stringifyJson } from "../../../../lib/json/text.ts";
import type { TreeFile } from "../../../model/deploy_input.ts";
import { readInput } from "../read.ts";
import type { InputHeader } from "./isolated_reader.ts";

export async function readFromStandardInput(): Promise<number> {
  const data = await buffer(process.stdin);
  let offset = data.indexOf("\n") + 1;
  // Safe cast: the parent process wrote this line from a DeployInput.
  const header = JSON.parse(data.toString("utf8", 0, offset)) as InputHeader;
  const files = new Map<string, TreeFile>();
  for (const { path, size, isExecutable } of header.files) {
    files.set(path, { bytes: data.subarray(offset, offset + size), isExecutable });
    offset += size;
  }
  const result = stringifyJson(await readInput({ ...header, files }));
  await new Promise((resolve) => process.stdout.write(result, resolve));
  return 0;
}
