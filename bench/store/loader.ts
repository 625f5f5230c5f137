/** The commands of a load process: `prepare` connects, `run` generates the load, and `drop` disconnects. */
import { z } from "zod";
import { type Load, type LoadResult, operationNames, prepareLoad, type Target } from "./load.ts";

export const LoadCommand = z.discriminatedUnion("type", [
  z.object({
    type: z.literal("prepare"),
    operation: z.enum(operationNames),
    clients: z.int().positive(),
    connections: z.int().positive(),
    process: z.int().nonnegative(),
    processes: z.int().positive(),
    keys: z.int().positive(),
  }),
  z.object({ type: z.literal("run"), seconds: z.number().positive() }),
  z.object({ type: z.literal("drop") }),
]);

export const LoadReport = z.object({
  done: z.number(),
  seconds: z.number(),
  times: z.array(z.number()),
  cpuSeconds: z.number(),
});

/** Executes `LoadCommand`s. */
export class Loader {
  readonly #open: (connections: number) => Promise<Target>;
  #target: Target | undefined;
  #load: Load | undefined;

  constructor(open: (connections: number) => Promise<Target>) {
    this.#open = open;
  }

  async execute(command: z.infer<typeof LoadCommand>): Promise<unknown> {
    switch (command.type) {
      case "prepare":
        this.#target?.close();
        this.#target = await this.#open(command.connections);
        this.#load = await prepareLoad(this.#target, command);
        return {};
      case "run": {
        if (this.#load === undefined) throw new Error("no load was prepared");
        const before = process.cpuUsage();
        const result = await this.#load(command.seconds);
        const { user, system } = process.cpuUsage(before);
        return { ...result, cpuSeconds: (user + system) / 1e6 } satisfies LoadResult;
      }
      case "drop":
        this.#target?.close();
        this.#target = undefined;
        this.#load = undefined;
        return {};
    }
  }
}
