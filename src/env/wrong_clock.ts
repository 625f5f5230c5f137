/**
 * A certificate that is not valid yet has two possible causes: the clock was ahead when it was issued, or is behind
 * now. The clock alone cannot tell which, so the certificate is replaced only with one that is valid in both cases.
 */
import type { Pki } from "./pki.ts";

const dayMs = 86_400_000;
/** Apple's clients reject a longer certificate, even from a private CA. */
const maxValidDays = 824;

/** Whether the time is certainly wrong, because it is before the CA's start or before this executable was built. */
export function isClockBehind(pki: Pick<Pki, "builtAtMs">, caNotBeforeMs: number, nowMs: number): boolean {
  return nowMs < Math.max(caNotBeforeMs, pki.builtAtMs ?? 0);
}

/** Returns the lifetime for the successor of a certificate, so that it does not expire before that one. */
export function successorDays(usualDays: number, notAfterMs: number | undefined, nowMs: number): number {
  const days = Math.ceil(((notAfterMs ?? nowMs) - nowMs) / dayMs);
  return days > maxValidDays ? usualDays : Math.max(usualDays, days);
}
