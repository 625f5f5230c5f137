/**
 * Cleans up and exits on Ctrl-C. Returns the function to call at a normal end. The cleanup runs only once, although
 * `bun run` and `timeout` repeat the signal, and the interrupted step fails and ends the run too.
 */
export function cleanUpOnInterrupt(cleanUp: () => Promise<unknown>): () => Promise<void> {
  let cleaningUp: Promise<unknown> | undefined;
  const cleanUpOnce = () => {
    cleaningUp ??= cleanUp();
    return cleaningUp;
  };
  const interrupt = () => void cleanUpOnce().finally(() => process.exit(130));
  process.on("SIGINT", interrupt);
  return async () => {
    await cleanUpOnce();
    process.off("SIGINT", interrupt);
  };
}
