/** A client process that loads a store over gRPC. It reads commands from standard input. */
import { z } from "zod";
import { serveCommands } from "../child.ts";
import { grpcTarget } from "./grpc_target.ts";
import { LoadCommand, Loader } from "./loader.ts";

const Target = z.object({
  target: z
    .object({
      endpoints: z.array(z.string()).min(1),
      tls: z.object({ authority: z.string(), certificate: z.string(), key: z.string() }),
    })
    .optional(),
});

let where: z.infer<typeof Target>["target"];
const loader = new Loader(async (connections) => {
  if (where === undefined) throw new Error("no endpoint was configured");
  return grpcTarget(where, connections);
});
await serveCommands((question) => {
  where = Target.parse(question).target ?? where;
  return loader.answer(LoadCommand.parse(question));
});
process.exit(0);
