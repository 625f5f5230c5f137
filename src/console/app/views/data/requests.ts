import { useEffect, useState } from "preact/hooks";
import { dataPath } from "../../../../wherry_api/storage/data_api.ts";
import { ApiFailure, fetchJson } from "../../api.ts";

export function sendDataRequest<T>(method: "POST" | "PUT" | "DELETE", route: string, body: object = {}): Promise<T> {
  return fetchJson<T>(`${dataPath}/${route}`, { method, body: JSON.stringify(body) });
}

interface Result<T> {
  readonly value?: T;
  readonly failure?: ApiFailure;
}

/**
 * Fetches data with a POST request, because the request may contain a backup's decryption key, which must not be in a
 * URL. The result is empty until the response to the latest request arrives.
 */
export function usePostQuery<T>(route: string, request: object): Result<T> {
  const body = JSON.stringify(request);
  const [result, setResult] = useState<Result<T> & { readonly body?: string }>({});
  useEffect(() => {
    const abortController = new AbortController();
    const { signal } = abortController;
    const settle = (outcome: Result<T>) => signal.aborted || setResult({ ...outcome, body });
    fetchJson<T>(`${dataPath}/${route}`, { method: "POST", body, signal }).then(
      (value) => settle({ value }),
      (error) => settle({ failure: error instanceof ApiFailure ? error : new ApiFailure(0, String(error)) }),
    );
    return () => abortController.abort();
  }, [route, body]);
  return result.body === body ? result : {};
}

/**
 * A backup's name and its decryption key. `key` is undefined if the user has not entered it, which is fine if the
 * cluster stores the key.
 */
export interface BackupAccess {
  readonly backup: string;
  readonly key: string | undefined;
}
