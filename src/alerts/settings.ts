/** Who is told what is wrong: the Secret wherry-alerts in kube-system, as people write it. */
import { parse } from "yaml";
import { z } from "zod";

export const alertsObject = { namespace: "kube-system", name: "wherry-alerts" };
/** Of the Secret's data. */
export const settingsKey = "alerts.yaml";

const unitsMs: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const duration = z
  .string()
  .regex(/^[1-9]\d{0,5}[smhd]$/, "must be a duration such as 5m, 24h or 7d")
  .transform((text) => Number(text.slice(0, -1)) * (unitsMs[text.slice(-1)] ?? 0));
const url = z.url({ protocol: /^https?$/, error: "must be a URL that begins with https:// or http://" });
const address = z.email({ error: "must be an address such as ops@example.com" });
const signIn = { user: z.string().optional(), password: z.string().optional() };

const Ntfy = z.strictObject({
  /** With the topic: "https://ntfy.sh/harbour-7f3a". */
  ntfy: url.refine(
    (text) => /^\/[\w-]+$/.test(new URL(text).pathname),
    "must end with the topic, as in https://ntfy.sh/TOPIC",
  ),
  token: z.string().optional(),
  ...signIn,
});
const Webhook = z.strictObject({
  webhook: url,
  /** What the other side understands. */
  form: z
    .enum(["json", "slack", "discord", "teams"], { error: "must be json, slack, discord or teams" })
    .default("json"),
  headers: z.record(z.string().regex(/^[\w-]+$/), z.string().regex(/^[\x20-\x7e]*$/)).default({}),
});
const Mail = z.strictObject({
  mail: z.preprocess((given) => (Array.isArray(given) ? given : [given]), z.array(address).min(1)),
  from: address,
  server: z.url({
    protocol: /^smtps?$/,
    error: "must be smtp://HOST:587 (TLS by STARTTLS) or smtps://HOST:465 (TLS from the start)",
  }),
  ...signIn,
  /** The authority of the server's certificate, PEM; absent: the system's. */
  ca: z.string().optional(),
  /** Only for a server on this very network that knows no TLS. */
  plain: z.boolean().default(false),
});
export type NtfyTarget = z.infer<typeof Ntfy>;
export type WebhookTarget = z.infer<typeof Webhook>;
export type MailTarget = z.infer<typeof Mail>;
export type Target = NtfyTarget | WebhookTarget | MailTarget;

/** Quotes nothing but names of keys. */
const faultOf = (issue: z.core.$ZodIssue) =>
  issue.code === "unrecognized_keys" ? `knows no ${issue.keys.join(", ")}` : issue.message;

const shapes = { ntfy: Ntfy, webhook: Webhook, mail: Mail };
/** Its first word says what it is, so that a mistake is told of that one. */
const TargetOf = z.record(z.string(), z.unknown()).transform((value, context): Target => {
  const kind = (["ntfy", "webhook", "mail"] as const).find((name) => name in value);
  if (kind === undefined) {
    context.addIssue("must have ntfy, webhook or mail");
    return z.NEVER;
  }
  const parsed = shapes[kind].safeParse(value);
  if (parsed.success) return parsed.data;
  for (const issue of parsed.error.issues)
    context.addIssue({ code: "custom", path: issue.path, message: faultOf(issue) });
  return z.NEVER;
});

const time = "([01]\\d|2[0-3]):[0-5]\\d";

export const AlertSettings = z.strictObject({
  /** What messages call the cluster. */
  name: z.string().min(1).max(60).default("Wherry"),
  to: z.array(TargetOf).max(20).default([]),
  /** A URL that is called while the cluster lives: who watches there notices its silence. */
  alive: z.strictObject({ url, every: duration.default(300_000) }).optional(),
  least: z.enum(["high", "medium", "low"], { error: "must be high, medium or low" }).default("medium"),
  /** So long something is wrong, or well again, before it is said. */
  wait: duration.default(180_000),
  /** Between two messages to one target: what comes meanwhile is said in the next. */
  pause: duration.default(300_000),
  /** What is grave and lasts is said again. */
  repeat: duration.default(86_400_000),
  /** In the server's time: only what is grave is said then. */
  quiet: z
    .string()
    .regex(new RegExp(`^${time}-${time}$`), "must be a span of the day such as 22:00-07:00")
    .optional(),
  /** "NoBackup", "AppDown test/*". */
  ignore: z.array(z.string()).default([]),
});
export type AlertSettings = z.infer<typeof AlertSettings>;

/** Names the place of a mistake, and never what stands there: it may be secret. */
export class WrongSettings extends Error {
  override readonly name = "WrongSettings";
}

/** Of the Secret's data, in base64. Throws WrongSettings. */
export function readSettings(data: Readonly<Record<string, string>> | undefined): AlertSettings {
  const encoded = data?.[settingsKey];
  if (encoded === undefined) throw new WrongSettings(`the Secret has no ${settingsKey}`);
  // Lines that end in a carriage return alone would all be part of the first comment.
  const text = Buffer.from(encoded, "base64").toString().replaceAll(/\r\n?/g, "\n");
  let value: unknown;
  try {
    value = parse(text, { prettyErrors: false });
  } catch (error) {
    const at = (error as { readonly pos?: readonly number[] }).pos?.[0];
    const line = text.slice(0, at ?? 0).split("\n").length;
    throw new WrongSettings(`${settingsKey} is no YAML${at === undefined ? "" : ` from line ${line} on`}`);
  }
  const parsed = AlertSettings.safeParse(value ?? {});
  if (parsed.success) return parsed.data;
  const texts = parsed.error.issues.map((issue) => {
    const place = issue.path.map((part) => (typeof part === "number" ? `[${part}]` : `.${String(part)}`)).join("");
    return `${place.replace(/^\./, "") || settingsKey}: ${faultOf(issue)}`;
  });
  throw new WrongSettings(texts.join("; "));
}

/** For people, without what is secret in it: a topic and a webhook's path let anyone write there. */
export function nameOf(target: Target): string {
  if ("ntfy" in target) return `ntfy at ${new URL(target.ntfy).host}`;
  if ("webhook" in target) return `webhook at ${new URL(target.webhook).host}`;
  return `mail to ${target.mail.join(", ")}`;
}

/** What tells it from others, though they may be at one host. */
export function addressOf(target: Target): string {
  if ("ntfy" in target) return target.ntfy;
  return "webhook" in target ? target.webhook : target.mail.join();
}
