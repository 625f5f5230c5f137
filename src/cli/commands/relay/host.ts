/** What the commands that run on the relay's own host share. */
import { Option } from "@commander-js/extra-typings";
import { defaultRelayDataDir } from "../../../wherry_api/networking/relay_protocol.ts";
import type { Cli, RelayHost } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { serverOnlyError } from "../../help/server_only.ts";
import { absolutePath } from "../../path.ts";

export const dataDirOption = () =>
  new Option("--data-dir <dir>", "Directory of the relay's keys").default(defaultRelayDataDir);

export function openRelayHost({ env }: Cli, dataDir: string): Promise<RelayHost> {
  if (env.openRelayHost === undefined) throw serverOnlyError("running a relay");
  if (dataDir === "") throw new UsageError("--data-dir is empty: specify the relay's directory, or omit the flag");
  return env.openRelayHost(absolutePath(env.workingDirectory, dataDir));
}
