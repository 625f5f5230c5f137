/** Repeats a probe until its answers agree, so that one stray response is never a check's result. */
import type { Clock } from "../env/clock.ts";
import type { ProbeResult } from "./probe.ts";

/** If one request in twenty fails at random, the failures get this far ahead in one series of 130,000. */
const requiredLead = 4;
const maxRequests = 16;
/** A slow app needs only a lead of two after the first time, and gets no further request after the second. */
const slowMs = 3000;
const maxSeriesMs = 10_000;

const kindOf = ({ outcome, status = 0 }: ProbeResult) =>
  outcome !== "response" ? outcome : /^[25]/.test(`${status}`) ? `${status}`[0] : `${status}`;

/**
 * Returns the most frequent kind of answer. One request is enough if it repeats `previous`, the result of an earlier
 * call, because it then changes nothing. A timeout ends the series, and callers treat it as no answer.
 */
export async function agreedResult(
  clock: Pick<Clock, "monotonicMs">,
  send: () => Promise<ProbeResult>,
  previous: ProbeResult | undefined,
): Promise<ProbeResult> {
  const startMs = clock.monotonicMs();
  const results: ProbeResult[] = [];
  for (;;) {
    const result = await send();
    if (results.length === 0 && previous !== undefined && kindOf(result) === kindOf(previous)) return result;
    results.push(result);
    const [most = [], second = []] = [...Map.groupBy(results, kindOf).values()].sort((a, b) => b.length - a.length);
    const lead = most.length - second.length;
    const elapsedMs = clock.monotonicMs() - startMs;
    const isLast =
      /^(timeout|unknown)$/.test(result.outcome) || results.length === maxRequests || elapsedMs >= maxSeriesMs;
    if (lead >= (isLast || elapsedMs >= slowMs ? 2 : requiredLead)) return most.at(-1) ?? result;
    if (isLast) return result;
  }
}
