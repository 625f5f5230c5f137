/**
 * Parses users' deploy files in a child process. A few lines of YAML aliases, `extends` or variables can take minutes
 * or gigabytes to expand, which would block the server's event loop and therefore Raft.
 */

import {
  type DeployInput,
  failedRead,
  fileTreeProblem,
  type Reader,
  type ReadResult,
} from "../../../model/deploy_input.ts";
import { ReaderProcess, type ReaderProcessOptions } from "./reader_process.ts";

/** A child that has grown beyond this is replaced, because it may wait during a build, which needs the memory. */
const maxWaitingBytes = 64 << 20;

/**
 * Returns a reader that parses each input in a new child process. Only one child reads at a time; further calls are
 * queued. `reserve` starts a child early and keeps it for one caller's reads, because a start costs more than a read.
 * Only one child is kept, and no other caller's files reach it.
 */
export function isolatedReader(options: ReaderProcessOptions): Reader {
  let queue: Promise<unknown> = Promise.resolve();
  let isReserved = false;
  const inTurn = (read: (input: DeployInput) => Promise<ReadResult>) => async (input: DeployInput) => {
    const problem = fileTreeProblem(input.files);
    if (problem !== undefined) return failedRead(problem);
    const result = queue.then(() => read(input));
    queue = result.then(
      () => undefined,
      () => undefined,
    );
    return result;
  };
  const readInNewChild = (input: DeployInput) => {
    const child = new ReaderProcess(options);
    return child.read(input).finally(() => child.kill());
  };
  const reserve = (signal: AbortSignal): Reader => {
    if (isReserved || signal.aborted) return inTurn(readInNewChild);
    isReserved = true;
    let child = new ReaderProcess(options);
    const release = () => {
      isReserved = false;
      child.kill();
    };
    signal.addEventListener("abort", release, { once: true });
    return inTurn(async (input) => {
      if (!child.isAlive) return readInNewChild(input);
      const result = await child.read(input);
      if ((await child.memoryBytes()) > maxWaitingBytes && !signal.aborted) {
        child.kill();
        child = new ReaderProcess(options);
      }
      return result;
    });
  };
  return Object.assign(inTurn(readInNewChild), { reserve });
}
