/**
 * Decides whose version of a mount's source an invited user's deploy gets: the app's or the deployer's. Each function
 * is a table, in which the first row that matches the facts wins. Pure. See "An invited user's deploy" in ../DESIGN.md.
 */

/** What has become of a path. The deploy prints a note for each. */
export type Outcome =
  /** The app keeps its version. */
  | "kept"
  /** The app keeps its version of a directory, although the deployer's differs and may be a build's output. */
  | "withheld"
  /** The deployer's version replaces the app's. */
  | "replaced"
  /** The deployer's version replaces a file that the app can write on the server. */
  | "detached"
  /** Only the deployer has the path, and the app does not get it. */
  | "omitted"
  /** Only the deployer has the path, and the app gets it. */
  | "added"
  /** The directory stays on the server, because it has the app's data. */
  | "data"
  /** Only the server has this file, which Git does not ignore, and the copy lacks it. */
  | "dropped"
  /** Only the server has this file, which Git does not ignore, and it stays there. */
  | "left";

/** A row matches if each fact that it names has that value. */
type Row<Facts, Result> = readonly [when: Partial<Facts>, result: Result];

function decide<Facts extends object, Result>(
  facts: Facts,
  rows: readonly Row<Facts, Result>[],
  otherwise: Result,
): Result {
  const holds = ([name, value]: [string, unknown]) => Reflect.get(facts, name) === value;
  const row = rows.find(([when]) => Object.entries(when).every(holds));
  return row === undefined ? otherwise : row[1];
}

export interface SourceFacts {
  readonly isDirectory: boolean;
  /** Either version has a file that Git does not ignore, other than a placeholder such as `.gitkeep`. */
  readonly hasCode: boolean;
  readonly hasIgnoredFiles: boolean;
  /** Git would ignore any file in this directory. */
  readonly isIgnoredAsWhole: boolean;
  /** The app mounts the source from a path on the server, and not as a copy. */
  readonly isOnServer: boolean;
  readonly isWritableDirectoryOnServer: boolean;
}

/**
 * - "code": the deployer's version is deployed.
 * - "data": the directory stays on the server.
 * - "ignored": `decideIgnored` chooses one version of the whole source.
 * - "mixed": `decideEntry` chooses a version of each ignored entry, and `decideMixed` what becomes of the directory.
 */
export type SourceType = "code" | "data" | "ignored" | "mixed";

export function classifySource(facts: SourceFacts): SourceType {
  const rows: Row<SourceFacts, SourceType>[] = [
    [{ hasCode: false, isWritableDirectoryOnServer: true }, "data"],
    [{ hasCode: false, isDirectory: false }, "ignored"],
    [{ hasCode: false, isIgnoredAsWhole: true }, "ignored"],
    [{ isDirectory: false }, "code"],
    [{ hasCode: false, hasIgnoredFiles: false, isOnServer: false }, "code"],
  ];
  return decide(facts, rows, "mixed");
}

/** A source that Git ignores as a whole. */
export interface IgnoredFacts {
  readonly isDirectory: boolean;
  /** The app has no version of the source. */
  readonly isNew: boolean;
  readonly hasOwnFiles: boolean;
  /** The deployer has a version to offer, and it is not the app's. */
  readonly differs: boolean;
  /** A job deploys, `--allow replace:` names the source, or the deployer has answered yes. */
  readonly wantsOwn: boolean;
  /** The source is an env file or a secret file, about which another step prints the note. */
  readonly isPrivate: boolean;
  readonly isWritableOnServer: boolean;
}

export interface IgnoredDecision {
  /** "own" is the deployer's version as the owner would deploy it. "ownCopy" is never mounted from a server. */
  readonly use: "kept" | "own" | "ownCopy";
  readonly outcome?: Outcome;
}

export function decideIgnored(facts: IgnoredFacts): IgnoredDecision {
  // biome-ignore format: one row for each rule
  const rows: Row<IgnoredFacts, IgnoredDecision>[] = [
    [{ isNew: true, hasOwnFiles: true },           { use: "own", outcome: "added" }],
    [{ isNew: true },                              { use: "own" }],
    [{ differs: false },                           { use: "kept", outcome: "kept" }],
    [{ wantsOwn: true, isPrivate: true },          { use: "ownCopy" }],
    [{ wantsOwn: true, isWritableOnServer: true }, { use: "ownCopy", outcome: "detached" }],
    [{ wantsOwn: true },                           { use: "ownCopy", outcome: "replaced" }],
    [{ isPrivate: true },                          { use: "kept" }],
    [{ isDirectory: true },                        { use: "kept", outcome: "withheld" }],
  ];
  return decide(facts, rows, { use: "kept", outcome: "kept" });
}

/** An entry of a mixed directory: an ignored file, or a subdirectory that is ignored as a whole. */
export interface EntryFacts {
  readonly isDirectory: boolean;
  readonly isDeployed: boolean;
  /** The deployer has a version to offer, and it is not the app's. */
  readonly differs: boolean;
  /** The deployer wants their version of at least one of its files. */
  readonly wantsOwn: boolean;
}

export function decideEntry(facts: EntryFacts): Outcome {
  const rows: Row<EntryFacts, Outcome>[] = [
    [{ wantsOwn: true }, "replaced"],
    [{ isDeployed: false }, "omitted"],
    [{ differs: true, isDirectory: true }, "withheld"],
  ];
  return decide(facts, rows, "kept");
}

/** A mixed directory. Its copy is the deployer's code, with the chosen version of each ignored entry. */
export interface MixedFacts {
  readonly isOnServer: boolean;
  readonly hasCode: boolean;
  readonly hasIgnoredFiles: boolean;
  /** A `.gitignore` applies to the directory, so the server may have ignored files there. */
  readonly hasIgnoreRules: boolean;
  /** The server's files could not be read now. */
  readonly isUnreadable: boolean;
  /** Neither the server nor the release tells which files the app has. */
  readonly isUnknown: boolean;
  /** The code differs from the server's, an entry is replaced, or `--allow` asks for a copy of unreadable files. */
  readonly needsCopy: boolean;
  readonly isCopyEmpty: boolean;
  readonly isCopyTooLarge: boolean;
  /** `--allow replace:` names the directory. */
  readonly isReplaceAllowed: boolean;
}

export interface MixedDecision {
  readonly use: "kept" | "own" | "copy" | "refusal";
  readonly outcome?: Outcome;
  /** The outcome of the code that only the server has. */
  readonly serverOnly?: "left" | "dropped";
  /** True if the deployer's code stays undeployed although it may differ. */
  readonly isUnchecked?: true;
  /** What the copy may lack. The deployer must accept that loss. */
  readonly loss?: "links" | "unreadFiles";
}

export function decideMixed(facts: MixedFacts): MixedDecision {
  // biome-ignore format: one row for each rule
  const rows: Row<MixedFacts, MixedDecision>[] = [
    [{ isOnServer: false, isUnknown: true, isCopyEmpty: true }, { use: "kept" }],
    [{ isOnServer: false, hasIgnoredFiles: false },             { use: "own" }],
    [{ isOnServer: false },                                     { use: "copy" }],
    [{ needsCopy: false, hasCode: false },                      { use: "kept" }],
    [{ needsCopy: false, isUnreadable: true },                  { use: "kept", serverOnly: "left", isUnchecked: true }],
    [{ needsCopy: false },                                      { use: "kept", serverOnly: "left" }],
    [{ isCopyTooLarge: true },                                  { use: "refusal" }],
    [{ isReplaceAllowed: true },                                { use: "copy", serverOnly: "dropped", outcome: "replaced" }],
    [{ isUnreadable: false },                                   { use: "copy", serverOnly: "dropped", loss: "links" }],
    [{ hasIgnoreRules: true },                                  { use: "copy", serverOnly: "dropped", loss: "unreadFiles" }],
  ];
  return decide(facts, rows, { use: "copy", serverOnly: "dropped" });
}
