import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import type { HttpFilter } from "../../../../ingress/http_state.ts";
import { errorPage, type OwnAnswer } from "../pages.ts";
import { fitsHash } from "./htpasswd.ts";

export type BasicAuth = Extract<HttpFilter, { type: "basicAuth" }>;

const maxRemembered = 1000;

/** Who may come in by name and password. Hashes are slow on purpose: each good pair is worked out once. */
export class Passwords {
  /** Of line, name and password, hashed: no password stays in memory. */
  readonly #good = new Set<string>();
  /** One at a time: who guesses shall not take the whole machine. */
  #turn: Promise<unknown> = Promise.resolve();

  /** `header`: of Authorization. */
  admits(filter: BasicAuth, header: string | undefined): boolean | Promise<boolean> {
    const [, encoded] = /^basic +([\w+/=-]+) *$/i.exec(header ?? "") ?? [];
    if (encoded === undefined) return false;
    const given = Buffer.from(encoded, "base64");
    const colon = given.indexOf(58);
    if (colon < 0) return false;
    const user = given.toString("utf8", 0, colon);
    const line = filter.users.find((known) => known.startsWith(`${user}:`));
    if (line === undefined || user === "") return false;
    const seen = createHash("sha256").update(`${line}\n`).update(given).digest("base64");
    if (this.#good.has(seen)) return true;
    const [, hash = ""] = line.split(":");
    const fits = this.#turn.then(() => fitsHash(given.subarray(colon + 1), hash)).catch(() => false);
    this.#turn = fits;
    return fits.then((isGood) => {
      if (isGood) this.#remember(seen);
      return isGood;
    });
  }

  #remember(seen: string): void {
    if (this.#good.size >= maxRemembered) this.#good.clear();
    this.#good.add(seen);
  }
}

export function signInPage(realm: string): OwnAnswer {
  const page = errorPage(401);
  const quoted = realm.replace(/["\\]/g, "\\$&").replace(/[^\x20-\x7e]/g, "?");
  return { ...page, headers: [...page.headers, "www-authenticate", `Basic realm="${quoted}", charset="UTF-8"`] };
}
