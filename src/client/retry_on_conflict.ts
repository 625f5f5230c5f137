/** Tests the Status reason instead of the class, because the web console's errors are not `StatusError`s. */
const isLostRace = (error: unknown): boolean =>
  error instanceof Error && "reason" in error && (error.reason === "Conflict" || error.reason === "AlreadyExists");

/**
 * Runs `readAndWrite`, and retries if another client changed or created the object between the read and the write.
 * After `maxAttempts`, the conflict is thrown. Other errors are thrown immediately. The first `attempt` is 1.
 */
export async function retryOnConflict<T>(readAndWrite: (attempt: number) => Promise<T>, maxAttempts = 5): Promise<T> {
  for (let attempt = 1; ; attempt++)
    try {
      return await readAndWrite(attempt);
    } catch (error) {
      if (attempt >= maxAttempts || !isLostRace(error)) throw error;
    }
}
