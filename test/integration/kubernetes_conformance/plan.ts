import { z } from "zod";

/** What main.ts passes to run.ts in the enclosure. It is kept with the reports, as a record of the run. */
export const Plan = z.object({ threeServers: z.boolean(), ginkgoFlags: z.string().array() });
export type Plan = z.infer<typeof Plan>;
