import { useRef, useState } from "preact/hooks";
import { ApiFailure } from "../api.ts";

export interface ActionRunner {
  /**
   * Runs the action, and resolves to whether it succeeded. Never throws. A call is ignored while an earlier call is in
   * progress.
   */
  readonly run: (action: () => Promise<unknown>) => Promise<boolean>;
  readonly isBusy: boolean;
  /** The error of the last run, which the `<Failure>` component can display. */
  readonly failure: ApiFailure | undefined;
}

/** Tracks the busy and error state of a button or form that sends a change to the server. */
export function useAction(): ActionRunner {
  const [state, setState] = useState<Omit<ActionRunner, "run">>({ isBusy: false, failure: undefined });
  const isRunning = useRef(false);
  const run = async (action: () => Promise<unknown>) => {
    if (isRunning.current) return false;
    isRunning.current = true;
    setState({ isBusy: true, failure: undefined });
    let failure: ApiFailure | undefined;
    try {
      await action();
    } catch (error) {
      // Use 400 for local errors, because status 0 would be displayed as an unreachable server.
      failure =
        error instanceof ApiFailure ? error : new ApiFailure(400, error instanceof Error ? error.message : `${error}`);
    }
    isRunning.current = false;
    setState({ isBusy: false, failure });
    return failure === undefined;
  };
  return { ...state, run };
}
