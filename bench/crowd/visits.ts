/** The messages between the benchmark and its load generator. */
import { z } from "zod";

export const Page = z.object({
  app: z.string(),
  /** Has an address instead of the domain. */
  url: z.string(),
  domain: z.string(),
  /** A correct response has a 2xx status and contains this text. */
  text: z.string(),
  post: z.object({ type: z.string(), body: z.string() }).optional(),
});
export type Page = z.infer<typeof Page>;

export const Visit = z.object({ app: z.string(), ms: z.number(), failure: z.string().optional() });
export type Visit = z.infer<typeof Visit>;

export const Traffic = z.object({ busy: Visit.array(), rare: Visit.array() });
export type Traffic = z.infer<typeof Traffic>;

export const Command = z.discriminatedUnion("do", [
  z.object({ do: z.literal("visit"), pages: Page.array(), timeoutMs: z.number() }),
  z.object({ do: z.literal("start"), busy: Page, rare: Page.array() }),
  z.object({ do: z.literal("stop") }),
]);
export type Command = z.infer<typeof Command>;

/** A request that takes longer has failed. */
export const patienceMs = 30_000;
