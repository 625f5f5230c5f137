/** The alert configuration: alerts.yaml in the Secret wherry-alerts in kube-system. */
import { parse } from "yaml";
import { z } from "zod";

export const alertsObjectRef = { namespace: "kube-system", name: "wherry-alerts" };
/** The key in the Secret's data. */
export const settingsKey = "alerts.yaml";

const unitsMs: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const duration = z
  .string()
  .regex(/^[1-9]\d{0,5}[smhd]$/, "must be a duration such as 5m, 24h or 7d")
  .transform((text) => Number(text.slice(0, -1)) * (unitsMs[text.slice(-1)] ?? 0));
const url = z.url({ protocol: /^https?$/, error: "must be a URL that begins with https:// or http://" });
const emailAddress = z.email({ error: "must be an email address such as ops@example.com" });
const credentials = { user: z.string().optional(), password: z.string().optional() };

const Ntfy = z.strictObject({
  /** The URL, including the topic: "https://ntfy.sh/harbour-7f3a". */
  ntfy: url.refine(
    (text) => !URL.canParse(text) || /^\/[\w-]+$/.test(new URL(text).pathname),
    "must end with the topic, as in https://ntfy.sh/TOPIC",
  ),
  token: z.string().optional(),
  ...credentials,
});
type KeyAndValue<T> = readonly [key: string, value: T | undefined];

/**
 * Returns the value of a renamed key, which may be set under its new or its old name. Reports an error if both are set
 * and their values differ.
 */
function valueOfRenamedKey<T>(
  context: z.RefinementCtx,
  [key, value]: KeyAndValue<T>,
  [oldKey, oldValue]: KeyAndValue<T>,
) {
  if (value !== undefined && oldValue !== undefined && JSON.stringify(value) !== JSON.stringify(oldValue)) {
    const message = `conflicts with "${oldKey}", the earlier name of this key; remove "${oldKey}"`;
    context.addIssue({ code: "custom", path: [key], message });
  }
  return value ?? oldValue;
}

const webhookFormat = z.enum(["json", "slack", "discord", "teams"], { error: "must be json, slack, discord or teams" });

const Webhook = z
  .strictObject({
    webhook: url,
    /** The payload that the receiver expects. */
    format: webhookFormat.optional(),
    /** The earlier name of `format`. */
    form: webhookFormat.optional(),
    headers: z.record(z.string().regex(/^[\w-]+$/), z.string().regex(/^[\x20-\x7e]*$/)).default({}),
  })
  .transform(({ format, form, ...rest }, context) => ({
    ...rest,
    format: valueOfRenamedKey(context, ["format", format], ["form", form]) ?? "json",
  }));

const Mail = z.strictObject({
  mail: z.preprocess((given) => (Array.isArray(given) ? given : [given]), z.array(emailAddress).min(1)),
  from: emailAddress,
  server: z.url({
    protocol: /^smtps?$/,
    error: "must be smtp://HOST:587 (STARTTLS) or smtps://HOST:465 (implicit TLS)",
  }),
  ...credentials,
  /** The CA certificate (PEM) for verifying the server. If absent, the system's trust store is used. */
  ca: z.string().optional(),
  /** Allows sending without TLS. Use it only for a mail server on the local network that does not support TLS. */
  plain: z.boolean().default(false),
});
export type NtfyTarget = z.infer<typeof Ntfy>;
export type WebhookTarget = z.infer<typeof Webhook>;
export type MailTarget = z.infer<typeof Mail>;
export type Target = NtfyTarget | WebhookTarget | MailTarget;

/** Describes a validation issue. It may quote key names, but never values. */
const describeIssue = (issue: z.core.$ZodIssue) =>
  issue.code === "unrecognized_keys"
    ? `unknown key${issue.keys.length === 1 ? "" : "s"} ${issue.keys.join(", ")}`
    : issue.message;

const targetSchemas = { ntfy: Ntfy, webhook: Webhook, mail: Mail };
/**
 * Validates a target against the one schema that matches its type key (`ntfy`, `webhook` or `mail`). A union of the
 * schemas would also report errors for the other types.
 */
const TargetSchema = z.record(z.string(), z.unknown()).transform((value, context): Target => {
  const kind = (["ntfy", "webhook", "mail"] as const).find((name) => name in value);
  if (kind === undefined) {
    context.addIssue("must have one of the keys ntfy, webhook or mail");
    return z.NEVER;
  }
  const parsed = targetSchemas[kind].safeParse(value);
  if (parsed.success) return parsed.data;
  for (const issue of parsed.error.issues)
    context.addIssue({ code: "custom", path: issue.path, message: describeIssue(issue) });
  return z.NEVER;
});

const timePattern = "([01]\\d|2[0-3]):[0-5]\\d";

const Heartbeat = z.strictObject({ url, every: duration.default(300_000) });
const severity = z.enum(["high", "medium", "low"], { error: "must be high, medium or low" });

const AlertsFile = z.strictObject({
  /** The cluster's name in messages. */
  name: z.string().min(1).max(60).default("Wherry"),
  // The targets that alerts are sent to.
  to: z.array(TargetSchema).max(20).default([]),
  /** A URL that is called periodically, so that an external monitor notices when the cluster is down. */
  heartbeat: Heartbeat.optional(),
  minSeverity: severity.optional(),
  /**
   * How long a problem must last before an alert is sent. A problem must also be gone for this long before it is
   * reported as resolved.
   */
  for: duration.optional(),
  /** The minimum time between two messages to one target. Changes in between go into the next message. */
  minInterval: duration.optional(),
  /** How often an ongoing high-severity alert is repeated. */
  repeat: duration.default(86_400_000),
  /** Quiet hours, in the server's time zone. Only high-severity alerts are sent during them. */
  quiet: z
    .string()
    .regex(new RegExp(`^${timePattern}-${timePattern}$`), "must be a time range such as 22:00-07:00")
    .optional(),
  /** The problems to ignore, such as "NoBackup" or "AppDown test/*". */
  ignore: z.array(z.string()).default([]),
  // The following keys are the earlier names of `heartbeat`, `minSeverity`, `for` and `minInterval`, in that order.
  alive: Heartbeat.optional(),
  least: severity.optional(),
  wait: duration.optional(),
  pause: duration.optional(),
});

export const AlertSettings = AlertsFile.transform(({ alive, least, wait, pause, ...file }, context) => {
  const forMs = valueOfRenamedKey(context, ["for", file.for], ["wait", wait]);
  const minIntervalMs = valueOfRenamedKey(context, ["minInterval", file.minInterval], ["pause", pause]);
  return {
    ...file,
    heartbeat: valueOfRenamedKey(context, ["heartbeat", file.heartbeat], ["alive", alive]),
    minSeverity: valueOfRenamedKey(context, ["minSeverity", file.minSeverity], ["least", least]) ?? "medium",
    for: forMs ?? 180_000,
    minInterval: minIntervalMs ?? 300_000,
    /** The same two settings for a site that is down. With the defaults, its alert is sent within two minutes. */
    outage: { for: forMs ?? 25_000, minInterval: minIntervalMs ?? 60_000 },
  };
});
export type AlertSettings = z.infer<typeof AlertSettings>;

/** An error in alerts.yaml. The message names the invalid key but never its value, which may be secret. */
export class InvalidSettingsError extends Error {
  override readonly name = "InvalidSettingsError";
  readonly causes: readonly { readonly field: string; readonly message: string }[];

  constructor(message: string, causes: InvalidSettingsError["causes"] = []) {
    super(message);
    this.causes = causes;
  }
}

/** Parses the settings from the Secret's base64 data. Throws InvalidSettingsError. */
export function parseAlertSettings(data: Readonly<Record<string, string>> | undefined): AlertSettings {
  const encoded = data?.[settingsKey];
  if (encoded === undefined) throw new InvalidSettingsError(`the Secret has no key ${settingsKey}`);
  // Normalize line endings, because the YAML parser does not end a comment at a bare carriage return. The first comment
  // would swallow the rest of the file.
  const text = Buffer.from(encoded, "base64").toString().replaceAll(/\r\n?/g, "\n");
  let value: unknown;
  try {
    value = parse(text, { prettyErrors: false });
  } catch (error) {
    const errorOffset = (error as { readonly pos?: readonly number[] }).pos?.[0];
    const line = text.slice(0, errorOffset ?? 0).split("\n").length;
    throw new InvalidSettingsError(
      `${settingsKey} is not valid YAML${errorOffset === undefined ? "" : ` (line ${line})`}`,
    );
  }
  const parsed = AlertSettings.safeParse(value ?? {});
  if (parsed.success) return parsed.data;
  const causes = parsed.error.issues.map((issue) => {
    const keyPath = issue.path.map((part) => (typeof part === "number" ? `[${part}]` : `.${String(part)}`)).join("");
    return { field: keyPath.replace(/^\./, "") || settingsKey, message: describeIssue(issue) };
  });
  throw new InvalidSettingsError(causes.map(({ field, message }) => `${field}: ${message}`).join("; "), causes);
}

/**
 * A target's display name. It omits the ntfy topic and the webhook path, because anyone who knows them can post there.
 */
export function targetDisplayName(target: Target): string {
  if ("ntfy" in target) return `ntfy at ${new URL(target.ntfy).host}`;
  if ("webhook" in target) return `webhook at ${new URL(target.webhook).host}`;
  return `mail to ${target.mail.join(", ")}`;
}

/** The target's full address, which distinguishes targets on the same host. */
export function addressOf(target: Target): string {
  if ("ntfy" in target) return target.ntfy;
  return "webhook" in target ? target.webhook : target.mail.join();
}
