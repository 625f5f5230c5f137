import { totalsOf } from "../../wherry_api/networking/answer_totals.ts";
import type { PathAnswers, PathAnswersQuery } from "../../wherry_api/networking/path_answers.ts";
import { PathTable } from "./path_table.ts";

/** A client can invent any number of other methods. */
const methods: ReadonlySet<string> = new Set(["GET", "POST", "PUT", "PATCH", "DELETE"]);
const maxFailingPaths = 20;

/** Counts how each Service's pods answer, by method and path pattern. */
export class AnswerCounter {
  /** By the backend's key, which is "namespace/service:port", and then by method. */
  #tables = new Map<string, Map<string, PathTable>>();

  readonly #mask: (path: string) => string;

  /** `mask` hides a token that consists of letters alone, because everyone who may view the app can read a pattern. */
  constructor(mask: (path: string) => string) {
    this.#mask = mask;
  }

  /** Counts for these backends from now on, and forgets all others. */
  configure(backendKeys: readonly string[]): void {
    this.#tables = new Map(backendKeys.map((key) => [key, this.#tables.get(key) ?? new Map()]));
  }

  /** A 4xx is the visitor's mistake, so it shows neither that a path works nor that it is broken. */
  add(backendKey: string, method: string, target: string, status: number, nowMs: number): void {
    if (status < 200 || (status >= 400 && status < 500)) return;
    const tables = this.#tables.get(backendKey);
    let table = tables?.get(method);
    if (table === undefined) {
      if (tables === undefined || !methods.has(method)) return;
      table = new PathTable();
      tables.set(method, table);
    }
    const queryAt = target.indexOf("?");
    table.add(queryAt < 0 ? target : target.slice(0, queryAt), status, nowMs);
  }

  read({ namespace, failingSinceMs = Number.POSITIVE_INFINITY, paths = [] }: PathAnswersQuery): PathAnswers[] {
    const named: PathAnswers[] = [];
    const failing: { readonly answers: PathAnswers; readonly failed: number }[] = [];
    for (const [backendKey, tables] of this.#tables) {
      const [backendNamespace, service = ""] = backendKey.split(/[/:]/);
      if (backendNamespace !== namespace) continue;
      for (const [method, table] of tables)
        for (const [path, counts] of table.entries()) {
          const answers = { service, pattern: `${method} ${this.#mask(path)}`, counts };
          const { failed, all } = totalsOf(counts.filter(({ fromMs }) => fromMs >= failingSinceMs));
          if (paths.some((one) => one.service === service && one.pattern === answers.pattern)) named.push(answers);
          else if (failed * 2 > all) failing.push({ answers, failed });
        }
    }
    const worst = failing.sort((a, b) => b.failed - a.failed).slice(0, maxFailingPaths);
    return [...named, ...worst.map(({ answers }) => answers)];
  }
}
