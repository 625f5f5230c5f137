import { expect, test } from "bun:test";
import { archiveOfCompanionFile, backupName, backupOwnerOf, keyFileName, parseBackupName } from "./names.ts";

/**
 * The file names of a manual backup and a scheduled backup. An archive can have companion files next to it, such as a
 * key file with the password for the volume data.
 */
const archives = [backupName(0), backupName(0, backupOwnerOf("cluster", "store-cluster-id", "schedule"))];

test.each(archives)("the name of the key file for %s can be converted back to the archive's name", (archive) => {
  expect(archiveOfCompanionFile(keyFileName(archive))).toBe(archive);
  expect(archiveOfCompanionFile(archive)).toBeUndefined();
});

test.each(archives)("glob patterns that match the archive %s do not match its key file", (archive) => {
  for (const pattern of ["*.age", "*.gz.age", "*.tar.gz.age", "wherry-*.age"]) {
    const glob = new Bun.Glob(pattern);
    expect([glob.match(archive), glob.match(keyFileName(archive))]).toEqual([true, false]);
  }
  expect(parseBackupName(keyFileName(archive))).toBeUndefined();
});
