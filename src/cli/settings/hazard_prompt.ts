/** Asks on a terminal whether to accept hazards, in place of the --allow flags. */
import { closingHazardId } from "../../apps/model/objects/hazard.ts";
import type { Terminal } from "../../env/terminal.ts";
import type { GlobalFlags } from "../cli.ts";
import { printableLines } from "../output/printable_lines.ts";

interface Asker {
  readonly env: { readonly terminal: Terminal };
  readonly flags: GlobalFlags;
}

export interface Question {
  readonly id: string;
  readonly text: string;
}

/** A command checks its plan several times, such as before and after a build, but asks about each hazard only once. */
const answersByCommand = new WeakMap<GlobalFlags, Map<string, boolean>>();

/** False without a terminal, in a dry run, and if --allow does not exist. */
export const canAskAboutHazards = ({ env: { terminal }, flags }: Asker): boolean =>
  flags.asksAboutHazards === true && terminal.inputIsTerminal && terminal.outputIsTerminal;

/** Whether the user accepts all the hazards. False if the user cannot be asked. */
export async function acceptsHazards({ env, flags }: Asker, hazards: readonly Question[]): Promise<boolean> {
  if (!canAskAboutHazards({ env, flags })) return false;
  const answers = answersByCommand.get(flags) ?? new Map<string, boolean>();
  answersByCommand.set(flags, answers);
  if ([...answers.values()].includes(false)) return false;
  const unanswered = hazards.filter(({ id }) => !answers.has(id));
  if (unanswered.length === 0) return true;
  const warnings = printableLines(unanswered.map(({ text }) => `warning: ${text}`).join("\n"));
  const isAccepted = /^y(es)?$/i.test(await ask(env.terminal, `${warnings}\n${promptFor(unanswered)} [y/N] `));
  for (const { id } of unanswered) answers.set(id, isAccepted);
  return isAccepted;
}

function promptFor(questions: readonly Question[]): string {
  if (!questions.some(({ id }) => id === closingHazardId)) return "Go ahead anyway?";
  return questions.length === 1 ? "Close the ports?" : "Close the ports and accept the rest?";
}

/** Reads a line in raw mode, so that Ctrl-C means "no". As a signal, it would make `compose up` stop the services. */
export async function ask(terminal: Terminal, question: string, isSecret = false): Promise<string> {
  await terminal.writeError(printableLines(question));
  terminal.setRaw(true);
  let line = "";
  try {
    for await (const chunk of terminal.input())
      for (const key of new TextDecoder().decode(chunk)) {
        if (key === "\r" || key === "\n") return line.trim();
        if (key === "\x03" || key === "\x04") return "";
        const edited = key === "\x7f" || key === "\b" ? line.slice(0, -1) : line + key.replace(/[^ -~]/u, "");
        if (!isSecret) await terminal.writeError(edited.length < line.length ? "\b \b" : edited.slice(line.length));
        line = edited;
      }
    return "";
  } finally {
    terminal.setRaw(false);
    await terminal.writeError("\n");
  }
}
