/**
 * Installs the `Reflect` metadata functions. Import this file first in every module that uses `@peculiar/x509`, also
 * through another package. Without them that library fails to load, and the process never tries to load it again.
 *
 * Importing the package directly is not enough, because the bundler would run it after the chunks that modules share.
 * This file is part of those chunks. `test/e2e/fresh_process.test.ts` checks the order in the executable.
 */
import "reflect-metadata";
