/**
 * Installs the `Reflect` metadata functions. Without them `@peculiar/x509` fails to load, and the process never tries
 * to load it again.
 *
 * A module that uses that library, also through another package, imports this file first. That orders the two in the
 * executable, which `test/e2e/fresh_process.test.ts` checks. From source, Bun runs CommonJS packages in the order in
 * which it has read them, so the code that loads such a module also awaits this file beforehand.
 */
import "reflect-metadata";
