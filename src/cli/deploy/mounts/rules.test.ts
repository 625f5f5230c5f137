import { expect, test } from "bun:test";
import { mountNotes } from "./notes.ts";
import {
  classifySource,
  decideEntry,
  decideIgnored,
  decideMixed,
  type EntryFacts,
  type IgnoredDecision,
  type IgnoredFacts,
  type MixedDecision,
  type MixedFacts,
  type Outcome,
  type SourceFacts,
  type SourceType,
} from "./rules.ts";

type Case<Facts, Result> = [name: string, holding: (keyof Facts)[], result: Result];

/** Returns the facts `none`, except that those in `holding` are true. */
const factsWith = <Facts extends object>(none: Facts, holding: readonly (keyof Facts)[]): Facts => ({
  ...none,
  ...Object.fromEntries(holding.map((name) => [name, true])),
});

function everyCombination<Facts extends object>(none: Facts): Facts[] {
  let all = [none];
  for (const name of Object.keys(none)) all = all.flatMap((facts) => [facts, { ...facts, [name]: true }]);
  return all;
}

const source: SourceFacts = {
  isDirectory: false,
  hasCode: false,
  hasIgnoredFiles: false,
  isIgnoredAsWhole: false,
  isOnServer: false,
  isWritableDirectoryOnServer: false,
};

// biome-ignore format: one row for each case
test.each<Case<SourceFacts, SourceType>>([
  ["a tracked file", ["hasCode"], "code"],
  ["an empty directory that is deployed as a copy", ["isDirectory"], "code"],
  ["an ignored file", ["hasIgnoredFiles"], "ignored"],
  ["a directory that is ignored as a whole", ["isDirectory", "isIgnoredAsWhole", "isOnServer"], "ignored"],
  ["the same directory, writable", ["isDirectory", "isIgnoredAsWhole", "isOnServer", "isWritableDirectoryOnServer"], "data"],
  ["a writable directory with code", ["isDirectory", "hasCode", "isOnServer", "isWritableDirectoryOnServer"], "mixed"],
  ["a directory with code", ["isDirectory", "hasCode"], "mixed"],
  ["a directory with some ignored files", ["isDirectory", "hasIgnoredFiles"], "mixed"],
  ["an empty directory that the server may have filled", ["isDirectory", "isOnServer"], "mixed"],
])("the type of %s", (_, holding, type) => {
  expect(classifySource(factsWith(source, holding))).toBe(type);
});

const ignored: IgnoredFacts = {
  isDirectory: false,
  isNew: false,
  hasOwnFiles: false,
  differs: false,
  wantsOwn: false,
  isPrivate: false,
  isWritableOnServer: false,
};

// biome-ignore format: one row for each case
test.each<Case<IgnoredFacts, IgnoredDecision>>([
  ["only the deployer has it", ["isNew", "hasOwnFiles"], { use: "own", outcome: "added" }],
  ["nobody has it", ["isNew"], { use: "own" }],
  ["only the app has it", [], { use: "kept", outcome: "kept" }],
  ["a file differs", ["hasOwnFiles", "differs"], { use: "kept", outcome: "kept" }],
  ["a directory differs", ["hasOwnFiles", "differs", "isDirectory"], { use: "kept", outcome: "withheld" }],
  ["the deployer wants theirs", ["hasOwnFiles", "differs", "wantsOwn"], { use: "ownCopy", outcome: "replaced" }],
  ["the app can write the one they replace", ["hasOwnFiles", "differs", "wantsOwn", "isWritableOnServer"], { use: "ownCopy", outcome: "detached" }],
  ["an env file differs", ["hasOwnFiles", "differs", "isPrivate"], { use: "kept" }],
  ["a job has its own env file", ["hasOwnFiles", "differs", "isPrivate", "wantsOwn"], { use: "ownCopy" }],
])("an ignored source, if %s", (_, holding, decision) => {
  expect(decideIgnored(factsWith(ignored, holding))).toEqual(decision);
});

test("the app keeps an ignored source unless the deployer wants to replace it", () => {
  const unasked = everyCombination(ignored).filter(({ isNew, wantsOwn }) => !isNew && !wantsOwn);
  expect(unasked.filter((facts) => decideIgnored(facts).use !== "kept")).toEqual([]);
});

const entry: EntryFacts = { isDirectory: false, isDeployed: false, differs: false, wantsOwn: false };

test.each<Case<EntryFacts, Outcome>>([
  ["only the deployer has it", ["differs"], "omitted"],
  ["only the deployer has it, and wants it", ["differs", "wantsOwn"], "replaced"],
  ["a file differs", ["isDeployed", "differs"], "kept"],
  ["a directory is the same", ["isDeployed", "isDirectory"], "kept"],
  ["a directory differs", ["isDeployed", "isDirectory", "differs"], "withheld"],
  ["the deployer wants their directory", ["isDeployed", "isDirectory", "differs", "wantsOwn"], "replaced"],
])("an ignored entry of a directory, if %s", (_, holding, outcome) => {
  expect(decideEntry(factsWith(entry, holding))).toBe(outcome);
});

const mixed: MixedFacts = {
  isOnServer: false,
  hasCode: false,
  hasIgnoredFiles: false,
  hasIgnoreRules: false,
  isUnreadable: false,
  isUnknown: false,
  needsCopy: false,
  isCopyEmpty: false,
  isCopyTooLarge: false,
  isReplaceAllowed: false,
};
const changed: (keyof MixedFacts)[] = ["isOnServer", "hasCode", "needsCopy"];

// biome-ignore format: one row for each case
test.each<Case<MixedFacts, MixedDecision>>([
  ["it is a copy of code alone", ["hasCode"], { use: "own" }],
  ["it is a copy with ignored files", ["hasCode", "hasIgnoredFiles"], { use: "copy" }],
  ["an empty copy would replace unknown files", ["isUnknown", "isCopyEmpty"], { use: "kept" }],
  ["the server's has no code", ["isOnServer"], { use: "kept" }],
  ["the server's has the same code", ["isOnServer", "hasCode"], { use: "kept", serverOnly: "left" }],
  ["the server's cannot be compared", ["isOnServer", "hasCode", "isUnreadable"], { use: "kept", serverOnly: "left", isUnchecked: true }],
  ["the code has changed", changed, { use: "copy", serverOnly: "dropped", loss: "links" }],
  ["the changed code is too large", [...changed, "isCopyTooLarge", "isReplaceAllowed"], { use: "refusal" }],
  ["the deployer replaces all of it", [...changed, "isReplaceAllowed"], { use: "copy", serverOnly: "dropped", outcome: "replaced" }],
  ["its ignored files cannot be read", [...changed, "isUnreadable", "hasIgnoreRules"], { use: "copy", serverOnly: "dropped", loss: "unreadFiles" }],
  ["it cannot be read, and Git ignores nothing", [...changed, "isUnreadable"], { use: "copy", serverOnly: "dropped" }],
])("a mixed directory, if %s", (_, holding, decision) => {
  expect(decideMixed(factsWith(mixed, holding))).toEqual(decision);
});

test("a copy never replaces unread ignored files of the server without consent", () => {
  const atRisk = everyCombination(mixed).filter(
    (facts) => facts.isOnServer && facts.isUnreadable && facts.hasIgnoreRules && !facts.isReplaceAllowed,
  );
  const isSafe = ({ use, loss }: MixedDecision) => use === "kept" || use === "refusal" || loss === "unreadFiles";
  expect(atRisk.filter((facts) => !isSafe(decideMixed(facts)))).toEqual([]);
});

test.each<[Outcome, string]>([
  ["kept", "shop keeps its own a, which Git ignores"],
  ["withheld", "shop keeps its own a, which Git ignores. To deploy yours, add --allow replace:a"],
  ["omitted", "shop does not get your a, which Git ignores. To deploy yours, add --allow replace:a"],
  ["replaced", "this deploy replaces the app's a with this checkout's"],
  ["detached", "shop can write to its a on the server."],
  ["added", "shop has no a yet"],
  ["data", "shop keeps its data in a on the server"],
  ["dropped", "shop will no longer see the server's a"],
  ["left", "shop keeps a on the server"],
])("the outcome %s has one note", (outcome, text) => {
  const notes = mountNotes({
    app: "shop",
    directory: "/shop",
    outcomes: new Map([["/shop/a", outcome]]),
    unchecked: new Map(),
    allowed: [],
    allowedForBuilds: [],
    gitProblem: undefined,
  });
  expect(notes).toEqual([expect.stringContaining(text)]);
});
