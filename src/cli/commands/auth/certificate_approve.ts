import { csrApprovalCommand } from "../../auth/csr_approval.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return csrApprovalCommand(cli, "approve");
}
