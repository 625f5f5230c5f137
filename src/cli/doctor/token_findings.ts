/** Reports a `--token` that the node on this host did not use at its last start. */

import type { Disk } from "../../env/disk.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { tokenWarningFile } from "../../wherry_api/cluster/bootstrap_token.ts";

export async function tokenFindings(disk: Pick<Disk, "readFile">, dataDir: string): Promise<Finding[]> {
  const warning = await disk.readFile(`${dataDir}/${tokenWarningFile}`).catch(() => undefined);
  if (warning === undefined) return [];
  return [
    {
      id: "TokenNotUsed",
      severity: "low",
      finding: new TextDecoder().decode(warning).trim(),
      risk: "this node cannot join again with that token",
      command: "systemctl cat wherry   # remove --token or WHERRY_TOKEN, also from /etc/default/wherry, and restart",
      autoFixable: false,
    },
  ];
}
