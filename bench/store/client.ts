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

let target: z.infer<typeof Target>["target"];
const loader = new Loader(async (connections) => {
  if (target === undefined) throw new Error("no endpoint was configured");
  return grpcTarget(target, connections);
});
await serveCommands((command) => {
  target = Target.parse(command).target ?? target;
  return loader.execute(LoadCommand.parse(command));
});
process.exit(0);
