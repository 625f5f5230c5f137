/** Says which directories and files are skipped, and what kind of content a file has. */
import type { DataKind } from "../../../wherry_api/storage/app_files.ts";
import { ancestorsOf } from "./paths.ts";

/** The kernel's and the package managers' directories, which nothing looks into. */
export const isSystemState = (path: string): boolean =>
  /^\/(dev|proc|sys|run|var\/(run|lock|cache\/man|lib\/(apt|dpkg|dnf|rpm|ucf|systemd|nginx|php)))$/.test(path);

const skippedDirectories = [
  /\/(\.?(tmp|temp|caches?)|logs?|__pycache__)$/i,
  // What package managers and frameworks download or compile.
  /\/(node_modules|site-packages|storage\/framework|go\/pkg)$/,
  /\/\.(npm|yarn|pnpm-store|bun|m2|gradle|cargo|bundle|composer|nuxt)$/,
  // The state of s6 and runit, and what tools and runtimes keep in a home directory.
  /\/(supervise|\.s6-svscan|\.pm2|\.java|\.fontconfig|\.config\/(psysh|nextjs-nodejs|configstore))$/,
  // Next.js regenerates pages there. Its own server works in .next/standalone.
  /\/\.next\/(?!standalone$)[^/]+$/,
];

/** Only databases count in such a directory, unless it is in a directory with data. */
export const isSkippedDirectory = (path: string): boolean => skippedDirectories.some((pattern) => pattern.test(path));

export const isInSkippedDirectory = (path: string): boolean => ancestorsOf(path).some(isSkippedDirectory);

/** A package manager's list of versions has such a name too, but is longer. */
const maxLockBytes = 256;

/** A PID or lock file. It is never data by itself, because a running process makes those all the time. */
export const isLockFile = (name: string, bytes: number): boolean =>
  bytes <= maxLockBytes && /(^|\.)(pid|lock|lck)$/i.test(name);

export const isPidFile = (path: string): boolean => /[/.]pid$/i.test(path);

export const isProcessId = (head: Uint8Array): boolean => /^\s*\d{1,7}\s*$/.test(Buffer.from(head).toString("latin1"));

/** An interactive shell's log. */
export const isShellHistory = (name: string): boolean => /^\.\w+_history$/.test(name);

/** Matched against the first bytes, read as Latin-1. The first match counts. */
const signatures: readonly (readonly [DataKind, readonly string[]])[] = [
  [
    "database",
    [
      "SQLite format 3\\0",
      // H2 in both of its formats, and the properties of HSQLDB.
      "H:2,|-- H2 0\\.5/B --|#HSQL Database Engine",
      // DuckDB, LiteDB, Realm, redb and Access.
      ".{8}DUCK|.{32}\\*\\* This is a LiteDB file|.{16}T-DB|redb\x1a\n|\\0\x01\\0\\0Standard (Jet|ACE) DB",
      // Bolt, LMDB, Berkeley DB and GDBM.
      ".{16}\xed\xda\x0c\xed|.{16}\xde\xc0\xef\xbe|.{12}(b1\x05|a\x15\x06)\\0|[\xcd-\xd1]\x9aW\x13",
    ],
  ],
  [
    "picture",
    [
      "\xff\xd8\xff|\x89PNG\r\n|GIF8[79]a|RIFF.{4}WEBP|II\\*\\0|MM\\0\\*|BM.{4}\\0{4}|8BPS|\\0{3}\fJXL ",
      ".{4}ftyp(avi[fs]|hei[cx]|m[is]f1)",
      "(\xef\xbb\xbf)?(\\s|<[?!][^>]*>)*<svg[\\s>]",
    ],
  ],
  [
    "document",
    ["%PDF-|\\{\\\\rtf|\xd0\xcf\x11\xe0", "PK\x03\x04.{26}(\\[Content_Types\\]|_rels/|docProps/|word/|xl/|mimetype)"],
  ],
  ["media", ["ID3[\x02-\x04]|\xff[\xfb\xf3\xf2\xf1\xf9]|OggS|fLaC|RIFF.{4}(WAVE|AVI )|\x1aE\xdf\xa3|.{4}(ftyp|moov)"]],
  ["archive", ["PK\x03\x04|\x1f\x8b\x08|BZh\\d1AY|\xfd7zXZ|\\(\xb5/\xfd|7z\xbc\xaf|Rar!\x1a|.{257}ustar"]],
];
const patterns = signatures.map(([kind, parts]) => [kind, new RegExp(`^(?:${parts.join("|")})`, "s")] as const);

/** Archives that are packages, rotated logs or precompressed assets. */
const derivedArchive = /\.(jar|war|whl|egg)$|\.(log[-.\d]*|m?js|css|html|svg|map)\.(gz|zst)$/;

export function dataKindOf(path: string, head: Uint8Array): DataKind | undefined {
  const text = Buffer.from(head).toString("latin1");
  const kind = patterns.find(([, pattern]) => pattern.test(text))?.[0];
  return kind === "archive" && derivedArchive.test(path) ? undefined : kind;
}

/** The path of the database, if `path` is named like a journal of SQLite or DuckDB. */
export const databaseOfJournal = (path: string): string | undefined =>
  /^(.+)(?:-wal|-shm|-journal|\.wal)$/s.exec(path)?.[1];

/** Files that only LevelDB, RocksDB and Pebble, Badger, Derby, PGlite or WiredTiger make. */
const storeMarker = /^(.+)\/(MANIFEST-\d{6,}|KEYREGISTRY|seg0\/c[\da-f]+\.dat|global\/pg_control|WiredTiger\.wt)$/s;

/** A store is a database that is a directory. Returns that directory, if the file at `path` shows it to be one. */
export const storeOf = (path: string): string | undefined => storeMarker.exec(path)?.[1];

/** An HSQLDB database is NAME.script, and the other files of that name. */
export const hsqldbSuffixes = [".script", ".properties", ".log", ".data", ".backup", ".lobs"] as const;

/** Whether the bytes begin a write-ahead log or a rollback journal. Their database may still be an empty file. */
export const isJournal = (head: Uint8Array): boolean =>
  /^(377f068[23]|d9d505f9)/.test(Buffer.from(head.subarray(0, 4)).toString("hex"));
