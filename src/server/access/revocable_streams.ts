/** Ends open responses and upgraded connections when the access that they were opened with ends. */
import { revocableResponse } from "../../api/http/streams/revocable_response.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { abortResponse, type HttpHandler, type Peer } from "../../env/http.ts";

/** Resolves to false once the access has ended. It must not reject. */
export type AccessCheck = () => Promise<boolean>;

const checkIntervalMs = 1000;
const closeReason = "this access was revoked";

/** `checkOf` runs before `inner` sees a request. It returns undefined if the request has no such access. */
export function withRevocableStreams(
  inner: HttpHandler,
  clock: Clock,
  checkOf: (request: Request) => Promise<AccessCheck> | undefined,
): HttpHandler {
  /** Calls `end` once the check fails. Returns a function that stops the checks. */
  const watch = (isValid: AccessCheck, end: () => void) => {
    const stop = new AbortController();
    void (async () => {
      do {
        await sleep(clock, checkIntervalMs, stop.signal);
        if (stop.signal.aborted) return;
      } while (await isValid());
      end();
    })();
    return () => stop.abort();
  };
  const fetchChecked = async (isValid: AccessCheck, request: Request, peer: Peer) => {
    const response = await inner.fetch(request, peer);
    if (response.body === null || !response.ok || response.headers.has("content-length")) return response;
    const revocable: Response = revocableResponse(response, (revoke) =>
      watch(isValid, () => {
        revoke();
        // Otherwise a client could keep what is buffered, and its connection, by not reading.
        abortResponse(revocable);
      }),
    );
    return revocable;
  };
  return {
    fetch: (request, peer) =>
      checkOf(request)?.then((isValid) => fetchChecked(isValid, request, peer)) ?? inner.fetch(request, peer),
    async upgrade(request, peer) {
      const isValid = await checkOf(request);
      const result = await inner.upgrade(request, peer);
      if (isValid === undefined || result instanceof Response) return result;
      const whileValid = (served: Promise<void>, close: () => void) => served.finally(watch(isValid, close));
      if ("protocol" in result)
        return {
          ...result,
          serve: (socket) => whileValid(result.serve(socket), () => socket.close(1008, closeReason)),
        };
      return { ...result, serveRaw: (socket) => whileValid(result.serveRaw(socket), () => socket.close()) };
    },
  };
}
