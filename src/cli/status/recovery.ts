import { recoveryText, type WalStatus } from "../../wherry_api/storage/continuous_backup.ts";
import { printable } from "../output/table.ts";

/** The times that each database with continuous backups can be recovered to. */
export const recoveryLines = (statuses: readonly WalStatus[]): string[] =>
  statuses.map(
    (one, at) => `${at === 0 ? "Recovery:" : ""}\t${printable(`${one.app}/${one.service} ${recoveryText(one)}`)}`,
  );
