/** The tables and columns of a database service. See apps/judge/schema/DESIGN.md. */
import * as z from "zod/mini";

/** How long a trial waits for the catalogs of an app. */
export const catalogLimitMs = 5000;

export const Column = z.object({
  database: z.string(),
  /** A table or a view. PostgreSQL's have their schema in front, unless it is "public". */
  table: z.string(),
  name: z.string(),
  type: z.string(),
  /** True if an INSERT must give it a value. */
  isRequired: z.boolean(),
});
export type Column = z.infer<typeof Column>;

/** The answer to `catalog`. */
export const Catalog = z.object({
  /** The account that has read it. MariaDB lists only what that account may use. */
  account: z.string(),
  columns: z.array(Column),
});
export type Catalog = z.infer<typeof Catalog>;
