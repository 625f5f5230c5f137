/** Stands in for git.exe, which Debian does not have. laptop.ts runs each call with this machine's Git. */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";

const call = `C:\\work\\git-calls\\${crypto.randomUUID()}`;
writeFileSync(call, JSON.stringify(process.argv.slice(2)));
renameSync(call, `${call}.request`);
while (!existsSync(`${call}.answer`)) await setTimeout(20);
const answer: { code: number; stdout: string; stderr: string } = JSON.parse(readFileSync(`${call}.answer`, "utf8"));
process.stdout.write(answer.stdout);
process.stderr.write(answer.stderr);
process.exitCode = answer.code;
