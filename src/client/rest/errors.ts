/** The server did not respond at all. */
export class ConnectionFailed extends Error {
  override readonly name = "ConnectionFailed";
}

/** The response was not complete within --request-timeout. */
export class RequestTimedOut extends ConnectionFailed {
  constructor(server: string, timeoutMs: number) {
    super(`error: the server ${server} did not finish responding within ${timeoutMs / 1000}s (--request-timeout)`);
  }
}
