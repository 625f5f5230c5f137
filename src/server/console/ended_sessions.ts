/** Keeps the console's ended sessions out of the API port, and closes their open streams. */
import type { EndedSessions } from "../../console/ended_sessions.ts";
import type { Session, SessionCookie } from "../../console/session_cookie.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpHandler } from "../../env/http.ts";
import { type AccessCheck, withRevocableStreams } from "../access/revocable_streams.ts";

/** Removes the cookie of an ended session, so this wrapper must see a request before any handler that reads it. */
export function withoutEndedSessions(
  inner: HttpHandler,
  cookie: SessionCookie,
  ended: EndedSessions,
  clock: Clock,
): HttpHandler {
  const admit = async (request: Request, session: Session): Promise<AccessCheck> => {
    // A session that cannot be checked is not valid.
    const isOpen = async () => !(await ended.has(session).catch(() => true));
    if (await isOpen()) return isOpen;
    request.headers.delete("cookie");
    return async () => true;
  };
  return withRevocableStreams(inner, clock, (request) => {
    const session = request.headers.has("cookie") ? cookie.read(request) : undefined;
    return session && admit(request, session);
  });
}
