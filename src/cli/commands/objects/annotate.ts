import type { Cli } from "../../cli.ts";
import { metadataCommand } from "./label.ts";

export const define = (cli: Cli) => metadataCommand(cli, "annotate", "annotations", "note=checked");
