/** Validates the request "answers", and its reply. */
import type {
  AnswerCounts,
  PathAnswers,
  PathAnswersQuery,
  PathName,
} from "../../../wherry_api/networking/path_answers.ts";
import { checkInteger, checkListOf, checkObject, checkString } from "./validation.ts";

const checkWhole = (value: unknown, at: string) => checkInteger(Math.floor(Number(value)), at, 0);

function checkPathName(value: unknown, at: string): PathName {
  const { service, pattern } = checkObject(value, at);
  return { service: checkString(service, `${at}.service`), pattern: checkString(pattern, `${at}.pattern`) };
}

function checkCounts(value: unknown, at: string): AnswerCounts {
  const counts = checkObject(value, at);
  const number = (name: string) => checkWhole(counts[name], `${at}.${name}`);
  return {
    fromMs: number("fromMs"),
    toMs: number("toMs"),
    worked: number("worked"),
    failed: number("failed"),
    unavailable: number("unavailable"),
  };
}

export function checkAnswersQuery(value: unknown): PathAnswersQuery {
  const { namespace, failingSinceMs, paths = [] } = checkObject(value, "query");
  return {
    namespace: checkString(namespace, "query.namespace"),
    failingSinceMs: failingSinceMs === undefined ? undefined : checkWhole(failingSinceMs, "query.failingSinceMs"),
    paths: checkListOf(paths, "query.paths", checkPathName),
  };
}

export function checkPathAnswers(value: unknown, at: string): PathAnswers {
  return {
    ...checkPathName(value, at),
    counts: checkListOf(checkObject(value, at).counts, `${at}.counts`, checkCounts),
  };
}
