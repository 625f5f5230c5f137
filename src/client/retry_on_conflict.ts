import { isAlreadyExists, isConflict } from "../kinds/meta/status_error.ts";

/**
 * Runs `readAndWrite`, and retries if another client changed or created the object between the read and the write.
 * After `maxAttempts`, the conflict is thrown. Other errors are thrown immediately.
 */
export async function retryOnConflict<T>(readAndWrite: () => Promise<T>, maxAttempts = 5): Promise<T> {
  for (let attempt = 1; ; attempt++)
    try {
      return await readAndWrite();
    } catch (error) {
      if (attempt >= maxAttempts || !(isConflict(error) || isAlreadyExists(error))) throw error;
    }
}
