import { z } from "zod";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { accountsPath } from "../../wherry_api/access/routes.ts";
import { printable } from "../output/table.ts";
import { didYouMean } from "../suggestions.ts";
import { Summary } from "./account_text.ts";

/** Throws the error of a request about an account, with the nearest names if there is no such account. */
export async function explainUnknownName(api: RestClient, name: string, error: unknown): Promise<never> {
  if (!isNotFound(error)) throw error;
  const list = await api.json({ method: "GET", path: accountsPath }).catch(() => Promise.reject(error));
  const names = z
    .object({ items: z.array(Summary) })
    .parse(list)
    .items.map((account) => account.name);
  if (names.some((one) => one.toLowerCase() === name.toLowerCase())) throw error;
  throw new Error(printable(`nobody named "${name}" has access${didYouMean(name, names)}`));
}
