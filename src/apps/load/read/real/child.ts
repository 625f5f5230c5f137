/**
 * The entry point of the child process that parses uploaded deploy files (see isolated_reader.ts). For each DeployInput
 * on standard input, it prints the ReadResult as one line.
 */
import { stringifyJson } from "../../../../lib/json/text.ts";
import type { DeployInput, TreeFile } from "../../../model/deploy_input.ts";
import { readInput } from "../read.ts";
import type { InputHeader } from "./reader_process.ts";

export async function readFromStandardInput(): Promise<number> {
  let chunks: Buffer[] = [];
  let header: InputHeader | undefined;
  let missingBytes = 0;
  // The parent sends the next input only after it has the result, so no chunk has parts of two.
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    if (header !== undefined) missingBytes -= chunk.length;
    else if (chunk.includes("\n")) {
      const data = Buffer.concat(chunks);
      const contentOffset = data.indexOf("\n") + 1;
      // Safe cast: the parent process wrote this line from a DeployInput.
      header = JSON.parse(data.toString("utf8", 0, contentOffset)) as InputHeader;
      chunks = [data.subarray(contentOffset)];
      missingBytes = header.files.reduce((sum, { size }) => sum + size, 0) - (data.length - contentOffset);
    }
    if (header === undefined || missingBytes > 0) continue;
    const input = inputOf(header, Buffer.concat(chunks));
    header = undefined;
    chunks = [];
    const result = stringifyJson(await readInput(input));
    await new Promise((resolve) => process.stdout.write(`${result}\n`, resolve));
  }
  return 0;
}

function inputOf(header: InputHeader, contents: Buffer): DeployInput {
  const files = new Map<string, TreeFile>();
  let offset = 0;
  for (const { path, size, isExecutable } of header.files) {
    files.set(path, { bytes: contents.subarray(offset, offset + size), isExecutable });
    offset += size;
  }
  return { ...header, files };
}
