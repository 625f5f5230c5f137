import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { ApiFailure, fetchJson } from "./api.ts";
import { type ListFormat, type LiveObject, type LiveState, liveObjects } from "./live_objects.ts";

const emptyState: LiveState<never> = { items: [], columns: [], loaded: false, failure: undefined };

/** Watches the objects at a path. With an undefined path, nothing is watched. */
export function useLiveObjects<T extends LiveObject>(
  path: string | undefined,
  format: ListFormat = "objects",
): LiveState<T> {
  const [, redraw] = useState(0);
  useLayoutEffect(() => {
    if (path === undefined) return undefined;
    return liveObjects<T>(path, format).subscribe(() => redraw((count) => count + 1));
  }, [path, format]);
  return path === undefined ? emptyState : liveObjects<T>(path, format).state;
}

export interface Polled<T> {
  readonly value: T | undefined;
  readonly failure: ApiFailure | undefined;
  /** Polls immediately. */
  readonly refresh: () => void;
}

/** The timeout of a poll. Without it, a request to a disconnected server would hang. */
const requestTimeoutMs = 15_000;
const retryDelayMs = 5000;

/** Polls an API path while the component is mounted. Use it for data that cannot be watched. */
export function usePolled<T>(path: string | undefined, intervalMs: number, accept?: string): Polled<T> {
  const [state, setState] = useState<Omit<Polled<T>, "refresh"> & { readonly path?: string }>({
    value: undefined,
    failure: undefined,
  });
  const [refreshCount, setRefreshCount] = useState(0);
  useLayoutEffect(() => {
    if (path === undefined) return undefined;
    let isStopped = false;
    let request: AbortController | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async () => {
      request = new AbortController();
      timer = setTimeout(() => request?.abort(), requestTimeoutMs);
      let delayMs = intervalMs;
      try {
        const value = await fetchJson<T>(path, { signal: request.signal, ...(accept === undefined ? {} : { accept }) });
        if (!isStopped) setState({ value, failure: undefined, path });
      } catch (error) {
        const failure = error instanceof ApiFailure ? error : new ApiFailure(0, String(error));
        // Status 0 means that the server is unreachable.
        const isTemporary = failure.status === 0 || failure.status >= 429;
        if (isTemporary) delayMs = Math.min(intervalMs, retryDelayMs);
        if (!isStopped)
          setState((previous) => ({
            value: isTemporary && previous.path === path ? previous.value : undefined,
            failure,
            path,
          }));
      }
      clearTimeout(timer);
      if (!isStopped) timer = setTimeout(poll, delayMs);
    };
    void poll();
    return () => {
      isStopped = true;
      request?.abort();
      clearTimeout(timer);
    };
  }, [path, intervalMs, accept, refreshCount]);
  const refresh = () => setRefreshCount((count) => count + 1);
  return state.path === path ? { ...state, refresh } : { value: undefined, failure: undefined, refresh };
}

/** The current time, for displaying ages. */
export function useNow(intervalMs = 10_000): number {
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), intervalMs);
    return () => clearInterval(timer);
  }, [intervalMs]);
  return now;
}

/** Each form that has unsaved edits adds a function that asks the user. See `useUnsavedEdits`. */
export const leaveQuestions = new Set<() => Promise<boolean>>();

/** The decoded parts of the URL after "#/". The page stays if the user wants to keep their unsaved edits. */
export function useRoute(): readonly string[] {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    let shown = location.hash;
    const onHashChange = async () => {
      const wanted = location.hash;
      const [mayLeave] = wanted === shown ? [] : leaveQuestions;
      if (mayLeave === undefined) shown = wanted;
      else if (await mayLeave()) {
        shown = wanted;
        document.querySelector("dialog")?.close();
      }
      // A later change of the URL cancels the question, and asks its own.
      else if (location.hash === wanted) history.pushState(null, "", shown || "#/");
      setHash(shown);
    };
    addEventListener("hashchange", onHashChange);
    return () => removeEventListener("hashchange", onHashChange);
  }, []);
  return hash.replace(/^#\/?/, "").split("/").map(decodeUrlPart);
}

function decodeUrlPart(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    // The URL contains a lone "%".
    return part;
  }
}

export const linkTo = (...parts: readonly string[]) => `#/${parts.map(encodeURIComponent).join("/")}`;
