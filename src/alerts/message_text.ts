/** The text of an alert message. It must make sense to a reader who has just been woken up. */
import { humanDuration } from "../lib/duration.ts";
import type { Message } from "./plan.ts";
import type { Alert } from "./state.ts";

export interface MessageText {
  readonly title: string;
  readonly body: string;
}

export interface MessageContext {
  readonly cluster: string;
  readonly nowMs: number;
  /** "Europe/Berlin" */
  readonly timeZone: string;
}

/** Alerts beyond this number are only counted. */
const most = 8;

const sentence = (text: string) => text.slice(0, 1).toUpperCase() + text.slice(1);

export function messageText(message: Message, telling: MessageContext): MessageText {
  const { cluster } = telling;
  const { begun, lasting, over } = message;
  const wrong = [...begun, ...lasting];
  const body = [
    ...wrong.slice(0, most).map((alert) => wrongText(alert, lasting.includes(alert), telling)),
    ...(wrong.length > most ? [`And ${wrong.length - most} more: run wherry doctor`] : []),
    ...over.slice(0, most).map((alert) => overText(alert, telling)),
    ...(over.length > most ? [`And ${over.length - most} more are resolved.`] : []),
  ].join("\n\n");
  return { title: `${cluster}: ${titleOf(wrong, over)}`, body };
}

function titleOf(wrong: readonly Alert[], over: readonly Alert[]): string {
  const [first] = wrong;
  if (first !== undefined)
    return wrong.length === 1 ? shortened(first.finding) : `${shortened(first.finding)}, and ${wrong.length - 1} more`;
  const [ended] = over;
  return over.length === 1 && ended ? `resolved: ${shortened(ended.finding)}` : `${over.length} problems resolved`;
}

/** Shortens a finding for the title, by dropping the details after the first colon. */
function shortened(text: string): string {
  const [head = ""] = text.split(": ");
  return head.length > 100 ? `${head.slice(0, 97)}...` : head;
}

function wrongText({ finding, risk, command, sinceMs }: Alert, lasts: boolean, telling: MessageContext): string {
  return [
    `${sentence(finding)}.`,
    `${lasts ? "Ongoing since" : "Since"} ${when(sinceMs, telling)}.`,
    `Impact: ${risk}.`,
    `Run on a server: ${command}`,
  ].join("\n");
}

function overText({ finding, sinceMs, goneMs = sinceMs }: Alert, telling: MessageContext): string {
  const lasted = humanDuration(Math.max(0, goneMs - sinceMs));
  return `Resolved: ${finding}.\nIt lasted ${lasted}, until ${when(goneMs, telling)}.`;
}

/** "03:12 on Sunday, 20 December (Europe/Berlin)" */
function when(ms: number, { timeZone, nowMs }: MessageContext): string {
  const part = (options: Intl.DateTimeFormatOptions, of = ms) =>
    new Intl.DateTimeFormat("en-GB", { timeZone, ...options }).format(of);
  const day = { weekday: "long", day: "numeric", month: "long" } as const;
  const time = part({ hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
  return `${time}${part(day) === part(day, nowMs) ? " today" : ` on ${part(day)}`} (${timeZone})`;
}
