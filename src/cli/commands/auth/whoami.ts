import { Command } from "@commander-js/extra-typings";
import { anyObject } from "../../../client/rest/object.ts";
import { type SelfSubjectReview, selfSubjectReviewKind } from "../../../kinds/authentication/self_subject_review.ts";
import { submitReview } from "../../auth/review.ts";
import type { Cli } from "../../cli.ts";
import { outputOption } from "../../flags.ts";
import { outputFormat } from "../../output/formats.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the user and groups that you are authenticated as")
    .addOption(outputOption)
    .addHelpText("after", "\nExample:\n  wherry auth whoami")
    .action(async (flags) => {
      const format = await outputFormat(cli, flags);
      const review = await submitReview<SelfSubjectReview>(cli, selfSubjectReviewKind, {});
      if (format.type === "text") return cli.env.terminal.write(await format.render(anyObject(review)));
      const { username, uid, groups = [], extra = {} } = review.status?.userInfo ?? {};
      const rows = [
        ["ATTRIBUTE", "VALUE"],
        ...(username ? [["Username", username]] : []),
        ...(uid ? [["UID", uid]] : []),
        ...(groups.length > 0 ? [["Groups", `[${groups.join(" ")}]`]] : []),
        ...Object.entries(extra)
          .sort(([a], [b]) => (a < b ? -1 : 1))
          .map(([key, values]) => [`Extra: ${key}`, `[${values.join(" ")}]`]),
      ];
      return cli.print(alignTabs(rows.map((cells) => cells.join("\t")).join("\n"), kubectlTableTabStops));
    });
}
