/** Finds the pages and sections of the book by their topics, such as `releases` or `reference/releases#limits`. */
import { posix } from "node:path";
import { UsageError } from "../errors.ts";
import { didYouMean } from "../suggestions.ts";
import { bookDirectories, type Pages } from "./pages.ts";

export interface Section {
  readonly heading: string;
  /** 1 for the page's title, and 0 for what precedes it. */
  readonly level: number;
  readonly anchor: string;
  /** From the heading to the next one. */
  readonly lines: string[];
}

const specialTopics: Readonly<Record<string, string>> = { README: "contents", SKILL: "skill" };

function pathOf(pages: Pages, name: string): string | undefined {
  const special = Object.keys(specialTopics).filter((path) => specialTopics[path] === name);
  const candidates = [...special, name, ...bookDirectories.map((directory) => `${directory}/${name}`)];
  return candidates.find((path) => Object.hasOwn(pages, path));
}

/** The shortest name of a page. A reference that shares its name with a guide keeps its directory. */
export function topicOf(pages: Pages, path: string): string {
  const name = posix.basename(path);
  return specialTopics[path] ?? (pathOf(pages, name) === path ? name : path);
}

export function sectionsOf(markdown: string): Section[] {
  const sections: Section[] = [{ heading: "", level: 0, anchor: "", lines: [] }];
  let isCode = false;
  for (const line of markdown.trimEnd().split("\n")) {
    if (/^\s*```/.test(line)) isCode = !isCode;
    const [, marks, heading = ""] = (isCode ? null : /^(#+) (.*)/.exec(line)) ?? [];
    if (marks !== undefined) {
      const anchor = anchorOf(heading, (one) => sections.some((section) => section.anchor === one));
      sections.push({ heading, level: marks.length, anchor, lines: [] });
    }
    sections.at(-1)?.lines.push(line);
  }
  return sections;
}

/** The anchor that GitHub generates. A repeated heading gets "-1", "-2" and so on. */
function anchorOf(heading: string, isTaken: (anchor: string) => boolean): string {
  const slug = heading
    .toLowerCase()
    .replaceAll(/\]\([^)]*\)|[^\p{L}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");
  let anchor = slug;
  for (let count = 1; isTaken(anchor); count++) anchor = `${slug}-${count}`;
  return anchor;
}

/** Returns a page, or a section with its subsections. Its links name topics, or paths in the repository. */
export function textOf(pages: Pages, topic: string): string {
  const [name = "", anchor] = topic.toLowerCase().split("#");
  const path = pathOf(pages, name.replaceAll(/^(\.\.\/|docs\/)+|\.md$/g, ""));
  if (path === undefined) {
    const topics = Object.keys(pages).map((one) => topicOf(pages, one));
    throw new UsageError(
      /^(docs\/)?kubernetes\//.test(name)
        ? `${JSON.stringify(name)} belongs to the book "Wherry as Kubernetes", which is in docs/kubernetes of Wherry's repository`
        : `the manual has no topic ${JSON.stringify(name)}${didYouMean(name, topics) || "."} Find it with "wherry manual --search WORDS" or "wherry manual --list"`,
    );
  }
  const sections = sectionsOf(pages[path] ?? "");
  const text = (anchor ? sectionAt(sections, anchor) : sections).flatMap(({ lines }) => lines).join("\n");
  const links = /\]\((?![a-z]+:)([^()\s#]*)(#[^()\s]*)?\)/g;
  return `${text.trimEnd()}\n`.replaceAll(links, (_, file: string, fragment = "") => {
    const target = file === "" ? `docs/${path}.md` : posix.join("docs", posix.dirname(path), file);
    const page = target.replaceAll(/^docs\/|\.md$/g, "");
    return `](${target.startsWith("docs/") && Object.hasOwn(pages, page) ? topicOf(pages, page) : target}${fragment})`;
  });
}

function sectionAt(sections: readonly Section[], anchor: string): Section[] {
  const [first, ...rest] = sections.slice(sections.findIndex((section) => section.anchor === anchor));
  if (first?.anchor !== anchor) {
    const anchors = sections.flatMap((section) => (section.level === 2 ? `#${section.anchor}` : []));
    throw new UsageError(`that page has no section ${JSON.stringify(anchor)}. It has: ${anchors.join(", ") || "none"}`);
  }
  const end = rest.findIndex(({ level }) => level <= first.level);
  return [first, ...rest.slice(0, end === -1 ? undefined : end)];
}
