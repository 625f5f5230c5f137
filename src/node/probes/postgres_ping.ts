/**
 * Asks PostgreSQL what `pg_isready` asks it. Starting that program through Docker costs about 70 ms of CPU
 * time. A ping can only pass a probe: after any other answer, the program decides.
 */
import { abortAfter, withinTime } from "../../env/clock.ts";
import type { ProbeEffects, ProbeResult, ProbeTarget } from "./handlers.ts";

const port = 5432;
const timeoutMs = 1000;
/** A database that gave no answer although it is healthy may have been slow, so it gets another ping after this. */
const retryMs = 60_000;
/** A StartupMessage of protocol 3.0, after its length. */
const startup = "\0\x03\0\0user\0app\0\0";
/** The requests for a password in clear text, by MD5 and by SASL. The server logs nothing if the client leaves then. */
const passwordRequests = [3, 5, 10];

type Answer = "ready" | "other" | "none";

async function ping({ dialer, clock }: ProbeEffects, address: string): Promise<Answer> {
  const timeout = abortAfter(clock, timeoutMs);
  const connection = await dialer.connect(address, port, timeout.signal).catch(() => undefined);
  timeout.cancel();
  if (connection === undefined) return "none";
  const ask = async (): Promise<Answer> => {
    await connection.write(Uint8Array.of(0, 0, 0, startup.length + 4, ...new TextEncoder().encode(startup)));
    for await (const bytes of connection.input)
      return bytes[0] === "R".charCodeAt(0) && passwordRequests.includes(bytes[8] ?? 0) ? "ready" : "other";
    return "none";
  };
  const answer = await withinTime(clock, timeoutMs, ask()).catch(() => undefined);
  connection.close();
  return answer ?? "none";
}

/** Wraps the attempts of one container's readiness probe. While they pass, a ping takes the place of `run`. */
export function withPostgresPing(effects: ProbeEffects, { podIp }: ProbeTarget, run: () => Promise<ProbeResult>) {
  let hasPassed = false;
  let nextPingMs = Number.NEGATIVE_INFINITY;
  return async (): Promise<ProbeResult> => {
    const nowMs = effects.clock.monotonicMs();
    const answer = hasPassed && nowMs >= nextPingMs ? await ping(effects, podIp) : undefined;
    if (answer === "ready") return { ok: true, message: "" };
    const result = await run();
    hasPassed = result.ok;
    // If pg_hba.conf has other rules for the node than for the container, each ping would be in the database's log.
    if (hasPassed && answer) nextPingMs = answer === "other" ? Number.POSITIVE_INFINITY : nowMs + retryMs;
    return result;
  };
}
