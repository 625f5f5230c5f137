/** Runs the checks that need a distribution's kernel and systemd: `bun run on-debian --help`. Requires dist/wherry. */
import { parseArgs } from "node:util";
import { describeError } from "../../src/env/log.ts";
import { createContext, installAndDeploy } from "./checks/context.ts";
import { hostChecks } from "./checks/host_checks.ts";
import { podChecks } from "./checks/pod_checks.ts";
import { secondServer } from "./checks/second_server.ts";

const checks = [...podChecks, ...hostChecks, secondServer];
const usage = `Usage: bun run on-debian [--release NAME] [CHECK...]

Boots a Debian VM, installs dist/wherry, and runs the checks that network namespaces cannot cover. Takes about half an
hour. Requires root, qemu-system-x86, qemu-utils, debootstrap and openssh-client.

Options:
  --release NAME  Debian release: bullseye, bookworm or trixie (default: trixie)

Checks (default: all):
${checks.map(({ name, description }) => `  ${name.padEnd(10)}  ${description}`).join("\n")}`;

const { values, positionals: names } = parseArgs({
  allowPositionals: true,
  options: {
    release: { type: "string", default: "trixie" },
    help: { type: "boolean", short: "h", default: false },
  },
});
const unknown = names.find((name) => !checks.some((check) => check.name === name));
if (values.help || unknown !== undefined) {
  console.log(unknown === undefined ? usage : `error: unknown check "${unknown}"\n\n${usage}`);
  process.exit(values.help ? 0 : 2);
}

const selected = checks.filter(({ name }) => names.length === 0 || names.includes(name));
const context = await createContext({ release: values.release });
let failed = 0;
try {
  await installAndDeploy(context);
  const nodeInfo = "{.osImage}, Linux {.kernelVersion}, {.containerRuntimeVersion}".replaceAll(
    "{",
    "{.status.nodeInfo",
  );
  console.log(await context.vm.run(`wherry get node boat -o jsonpath='${nodeInfo}, '; nft --version`));
  for (const { name, description, run } of selected)
    try {
      await run(context);
      console.log(`ok    ${name}: ${description}`);
    } catch (error) {
      failed++;
      console.log(`FAIL  ${name}: ${describeError(error)}`);
    }
} finally {
  await context.vm.remove();
}
console.log(`${selected.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
