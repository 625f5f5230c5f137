import { Command, Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { manualPage } from "../../help/man_page.ts";
import { type Pages, readPages } from "../../manual/pages.ts";
import { search } from "../../manual/search.ts";
import { sectionsOf, textOf, topicOf } from "../../manual/topics.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";

const maxMatches = 10;
const maxLineLength = 200;

export function define(cli: Cli) {
  return new Command()
    .description("Print a page of the manual, or the man page if no topic is given")
    .argument("[topic...]", "Page or PAGE#SECTION to print, as in the manual's links; with --search, words to find")
    .addOption(new Option("--list", "List the topics").conflicts("search"))
    .option("--search", "Find the sections that match the words")
    .addHelpText(
      "after",
      `\nThe topic "skill" is a SKILL.md for coding agents.\n\nExamples:
  wherry manual --search restore one app
  wherry manual releases#automatic-rollback
  wherry manual | man -l -`,
    )
    .action(async (words, flags) => {
      const { terminal, version, disk } = cli.env;
      if (words.length === 0 && !flags.list && !flags.search) return terminal.write(manualPage(version));
      const pages = await readPages(disk);
      if (flags.search) return terminal.write(matchesText(pages, words.join(" ")));
      if (flags.list && words.length > 0)
        throw new UsageError(`--list takes no topic. To find one, use --search ${words.join(" ")}`);
      await terminal.write(flags.list ? listText(pages) : words.map((topic) => textOf(pages, topic)).join("\n"));
    });
}

function listText(pages: Pages): string {
  const rows = Object.entries(pages).map(
    ([path, text]) => `${topicOf(pages, path)}\t${sectionsOf(text)[1]?.heading}\n`,
  );
  return alignTabs(`TOPIC\tTITLE\n${rows.join("")}`, kubectlTableTabStops);
}

function matchesText(pages: Pages, query: string): string {
  if (query.trim() === "") throw new UsageError("--search needs words, as in: wherry manual --search restore database");
  const matches = search(pages, query).slice(0, maxMatches);
  if (matches.length === 0)
    throw new Error(`nothing in the manual matches ${JSON.stringify(query)}. "wherry manual --list" names its topics`);
  const shorten = (line: string) => (line.length > maxLineLength ? `${line.slice(0, maxLineLength)}...` : line);
  return `${matches.map(({ topic, line }) => `${topic}\n  ${shorten(line)}\n`).join("")}\nPrint one with: wherry manual TOPIC\n`;
}
