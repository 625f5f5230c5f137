import type { Cli } from "../../cli.ts";
import { pauseCommand } from "./pause.ts";

export const define = (cli: Cli) => pauseCommand(cli, "resume").description("Resume a paused rollout");
