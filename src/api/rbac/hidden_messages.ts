/**
 * Hides what messages quote of the fields that `hidden_values.ts` hides. Kubernetes, runc and Docker have fixed the
 * wording of these messages, and the same text reaches statuses, releases, incidents and a Git source's errors.
 */
import { fieldOf, isRecord } from "../../lib/record.ts";
import { hidden } from "../../wherry_api/access/names.ts";

/** The results of a probe or a hook that have nothing of its command, its output or its query. */
const harmlessResult =
  /^(|HTTP probe failed with statuscode: \d+|(Get "[^"?]*": )?(dial tcp \S+: (connect: connection refused|i\/o timeout)|context deadline exceeded \([\w. ]+\)))$/;

function withHiddenResult(result: string): string {
  const timeout = /^command timed out: .* (timed out after [\d.]+s)$/s.exec(result)?.[1];
  if (timeout !== undefined) return `command timed out: "${hidden}" ${timeout}`;
  const withoutQuery = result.replace(/^(Get "[^"?]*)\?.*(?=": (dial tcp|context deadline))/s, "$1");
  return harmlessResult.test(withoutQuery) ? withoutQuery : hidden;
}

/** A quote has no reliable end, so each of these hides the rest of the message. */
const probeResult = /(?<=\b(?:(?:Liveness|Readiness|Startup) probe \w+|P(?:ostStart|reStop)Hook failed): ).*/s;
const commandOfRuntime = /(?<=\bexec: |\binvalid environment variable:? ).*/s;

const hideInText = (text: string): string =>
  text.replace(probeResult, withHiddenResult).replace(commandOfRuntime, hidden);

/** Applies to every text in a JSON value. */
export function withHiddenQuotes<T>(value: T): T {
  const hide = (one: unknown): unknown => {
    if (typeof one === "string") return hideInText(one);
    if (Array.isArray(one)) return one.map(hide);
    return isRecord(one) ? Object.fromEntries(Object.entries(one).map(([key, field]) => [key, hide(field)])) : one;
  };
  // Safe cast: only texts change.
  return hide(value) as T;
}

/** The events that say what is wrong with an annotation or a middleware, whose value they put in quotes. */
const reasonsOfAnnotations = /^(\w+Ignored|NotServed|AccessControlWaived)$/;

/** Changes the `message` or `note` of an Event, a condition or a container's state. */
export function withHiddenMessage<T extends object>(holder: T): T {
  const reason = String(fieldOf(holder, "reason"));
  const hide = (text: string) => {
    if (reason === "ProbeWarning") return hidden;
    return hideInText(reasonsOfAnnotations.test(reason) ? text.replace(/".*"/s, `"${hidden}"`) : text);
  };
  const changed = ["message", "note"].flatMap((key) => {
    const text = fieldOf(holder, key);
    return typeof text === "string" ? [[key, hide(text)]] : [];
  });
  return changed.length === 0 ? holder : { ...holder, ...Object.fromEntries(changed) };
}
