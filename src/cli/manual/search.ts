/** Ranks the sections of the book for a query, with BM25. */
import type { Pages } from "./pages.ts";
import { sectionsOf, topicOf } from "./topics.ts";

export interface Match {
  readonly topic: string;
  /** The line of the section that has most of the words. */
  readonly line: string;
}

/** Without the commonest endings, so that "backups" finds "backup", and "restoring" finds "restore". */
const wordsOf = (text: string) =>
  (text.toLowerCase().match(/[\p{L}\p{N}_]+/gu) ?? []).map((word) => word.replace(/(?<=.{3})(ing|ed|es|e|s)$/, ""));

const withoutLinks = (line: string) => line.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1");

/** The best match is first. */
export function search(pages: Pages, query: string): Match[] {
  const sections = Object.entries(pages).flatMap(([path, markdown]) =>
    sectionsOf(markdown).map(({ heading, level, anchor, lines }) => {
      const topic = topicOf(pages, path) + (level > 1 ? `#${anchor}` : "");
      const text = lines.map(withoutLinks);
      // A word counts more in the heading and in the page's name.
      const words = wordsOf([heading, heading, topic, ...text].join(" "));
      // Upgrade notes, the changelog and lists of pages or commands seldom answer a question.
      return { topic, text, words, weight: /upgrade-notes|README|\/cli$/.test(path) ? 0.6 : 1 };
    }),
  );
  const meanLength = sections.reduce((sum, { words }) => sum + words.length, 0) / sections.length;
  const terms = [...new Set(wordsOf(query))].map((term) => {
    const count = sections.filter(({ words }) => words.includes(term)).length;
    return { term, rarity: Math.log(1 + (sections.length - count + 0.5) / (count + 0.5)) };
  });
  const scoreOf = (words: readonly string[]) =>
    terms.reduce((sum, { term, rarity }) => {
      const count = words.filter((word) => word === term).length;
      return sum + (rarity * count) / (count + 0.3 + (0.9 * words.length) / meanLength);
    }, 0);
  const ranked = <T>(items: readonly T[], score: (item: T) => number) =>
    items
      .map((item) => ({ item, score: score(item) }))
      .filter(({ score }) => score > 0)
      .sort((a, b) => b.score - a.score)
      .map(({ item }) => item);
  return ranked(sections, ({ words, weight }) => weight * scoreOf(words)).map(({ topic, text }) => ({
    topic,
    line: (ranked(text.slice(1), (line) => scoreOf(wordsOf(line)))[0] ?? text.slice(1).find(Boolean) ?? "").trim(),
  }));
}
