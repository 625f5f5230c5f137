import { decisionCommand } from "../../auth/csr_approval.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return decisionCommand(cli, "deny");
}
