import { isAlreadyExists, isConflict } from "../kinds/meta/status_error.ts";

/**
 * Runs `readAndWrite` again if another client has changed or created the object between the read and the write. Throws
 * the last conflict after `maxAttempts`, and any other error at once.
 */
export async function retryOnConflict<T>(readAndWrite: () => Promise<T>, maxAttempts = 5): Promise<T> {
  for (let attempt = 1; ; attempt++)
    try {
      return await readAndWrite();
    } catch (error) {
      if (attempt >= maxAttempts || !(isConflict(error) || isAlreadyExists(error))) throw error;
    }
}
