import { abortResponse, notifyWritten, setResponseAborter, whenWritten } from "../../../env/http.ts";
import { pullStream } from "./pull_stream.ts";

/**
 * Wraps a streaming response so that it can be ended early. `subscribe` receives a `revoke` function that ends the
 * body, and must return a function that unsubscribes.
 */
export function revocableResponse(response: Response, subscribe: (revoke: () => void) => () => void): Response {
  const reader = (response.body ?? new ReadableStream<Uint8Array>()).getReader();
  const cancel = () => void reader.cancel().catch(() => undefined);
  const unsubscribe = subscribe(cancel);
  const next = async (): Promise<IteratorResult<Uint8Array>> => {
    const { done, value } = await reader.read();
    return done ? { done, value: undefined } : { value };
  };
  const release = () => {
    unsubscribe();
    cancel();
  };
  const body = pullStream({ source: { next }, encode: (bytes) => bytes, release });
  const wrapped = new Response(body, { status: response.status, headers: response.headers });
  whenWritten(wrapped, () => notifyWritten(response));
  setResponseAborter(response, () => abortResponse(wrapped));
  return wrapped;
}
