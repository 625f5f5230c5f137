/** Decides what the counts of one path show. This module does no I/O. */
import { totalsOf } from "../../../../wherry_api/networking/answer_totals.ts";
import type { AnswerCounts } from "../../../../wherry_api/networking/path_answers.ts";

export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

const minFailingRequests = 10;
const minFailingMs = 20_000;
const nearlyAll = 0.9;
/** It is lower than `nearlyAll`, so that a few random errors do not leave a path unprotected. */
const nearlyAlways = 0.8;
/** Fewer answers show nothing about a path. */
const minAnswers = 3;
/** "Just before" means this many answers, within this time. */
const justBefore = { answers: 20, ms: 3_600_000 };

const newestFirst = (counts: readonly AnswerCounts[]) => counts.toSorted((a, b) => b.toMs - a.toMs);
const since = (counts: readonly AnswerCounts[], ms: number) => counts.filter(({ fromMs }) => fromMs >= ms);

/** Whether the last answers before the switch nearly always worked. Those within `skipped` are left out. */
export function hasWorkedBefore(counts: readonly AnswerCounts[], switchedAtMs: number, skipped: readonly Period[]) {
  const before = newestFirst(since(counts, switchedAtMs - justBefore.ms)).filter(
    ({ fromMs, toMs }) => toMs < switchedAtMs && !skipped.some((one) => toMs >= one.fromMs && fromMs < one.toMs),
  );
  for (let length = 1; length <= before.length; length++) {
    const { worked, all } = totalsOf(before.slice(0, length));
    if (worked >= minAnswers && worked >= nearlyAlways * all) return true;
    // Older answers must not outweigh an outage that has just begun.
    if (all >= justBefore.answers || (all >= minAnswers && worked === 0)) return false;
  }
  return false;
}

/** Returns the numbers of requests and of 500s since `fromMs`, if they fail a release. */
export function failureSince(counts: readonly AnswerCounts[], fromMs: number) {
  const counted = since(counts, fromMs);
  const { failed, all } = totalsOf(counted);
  const failing = counted.filter((one) => one.failed > 0);
  const lengthMs = Math.max(...failing.map((one) => one.toMs)) - Math.min(...failing.map((one) => one.fromMs));
  const isBroken = all >= minFailingRequests && failed >= nearlyAll * all && lengthMs >= minFailingMs;
  return isBroken ? { requests: all, failures: failed } : undefined;
}

/** A single answer among many errors is no recovery. */
export function hasAnsweredAgain(counts: readonly AnswerCounts[], failedAtMs: number): boolean {
  const newest = newestFirst(counts.filter(({ toMs }) => toMs > failedAtMs)).slice(0, 1);
  const { worked, all } = totalsOf(newest);
  return worked > 0 && worked * 2 >= all;
}

/** Undefined while there are too few answers to tell. */
export function stateSince(counts: readonly AnswerCounts[], fromMs: number): "works" | "fails" | undefined {
  const { worked, all } = totalsOf(since(counts, fromMs));
  if (worked > (1 - nearlyAll) * all) return "works";
  return all >= minAnswers ? "fails" : undefined;
}
