/** Sends an alert message to one target: an ntfy topic, a webhook or an email address. */
import { type Clock, withinTime } from "../../env/clock.ts";
import { type HttpClient, ResponseTooLarge } from "../../env/http.ts";
import type { Mailer } from "../../env/mailer.ts";
import { OutboundError, retryAfterMs } from "../../env/outbound.ts";
import type { MessageText } from "./message_text.ts";
import type { NtfyTarget, Target, WebhookTarget } from "./settings.ts";
import type { Alert } from "./state.ts";

export interface DeliveryContext {
  readonly clock: Clock;
  readonly httpClient: HttpClient;
  readonly mailer: Mailer;
}

/** An alert message: its text for people, and its structured fields for JSON webhooks. */
export interface AlertPayload extends MessageText {
  readonly cluster: string;
  readonly status: "firing" | "resolved" | "test";
  readonly isHighSeverity: boolean;
  readonly alerts: readonly (Pick<Alert, "key" | "finding" | "risk" | "command"> & {
    readonly severity: Alert["severity"];
    /** The earlier name of `severity`, which existing webhook receivers read. */
    readonly gravity: Alert["severity"];
    readonly status: "firing" | "resolved";
    /** RFC 3339. */
    readonly since: string;
  })[];
}

/** The target responded, but did not accept the message. */
export class DeliveryRejected extends Error {
  override readonly name = "DeliveryRejected";
  readonly retryAfterMs: number | undefined;

  constructor(message: string, retryAfterMs?: number) {
    super(message);
    this.retryAfterMs = retryAfterMs;
  }
}

/** The timeout of a whole delivery, including retries. */
const deliveryTimeoutMs = 20_000;
const heartbeatBodyTimeoutMs = 2000;
/** ntfy makes an attachment of more than 4,096 bytes, or rejects it. */
const ntfyMaxBytes = 3500;
const discordMaxLength = 1900;
const teamsMaxLength = 10_000;

const truncate = (text: string, maxLength: number) =>
  text.length > maxLength ? `${text.slice(0, maxLength)}...` : text;
const truncateBytes = (text: string, maxBytes: number) =>
  truncate(text, new TextEncoder().encodeInto(text, new Uint8Array(maxBytes)).read);

/**
 * Sends the message to the target. Error messages name the target's host but not the URL's path, which may be secret.
 */
export async function deliver(target: Target, message: AlertPayload, context: DeliveryContext): Promise<void> {
  if ("mail" in target) {
    // `mail` lists the recipients. `plain` allows sending without TLS.
    const { mail, from, server, user, password, ca, plain } = target;
    const { title: subject, body: text } = message;
    const credentials = user === undefined ? {} : { user, password: password ?? "" };
    const caOption = ca === undefined ? {} : { caPem: ca };
    await context.mailer.send({
      server,
      from,
      to: mail,
      subject,
      text,
      requireTls: !plain,
      timeoutMs: deliveryTimeoutMs,
      ...credentials,
      ...caOption,
    });
    return;
  }
  const [url, headers, body] = "ntfy" in target ? ntfyRequest(target, message) : webhookRequest(target, message);
  const response = await sendRequest(context, url, {
    method: "POST",
    headers: { ...headers, "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  void response.body?.cancel().catch(() => undefined);
}

/** Calls the heartbeat URL (a dead man's switch). */
export async function sendHeartbeat(
  url: string,
  context: Pick<DeliveryContext, "clock" | "httpClient">,
): Promise<void> {
  const response = await sendRequest(context, url, { method: "GET" });
  const reading = response.text().catch(() => undefined);
  const text = (await withinTime(context.clock, heartbeatBodyTimeoutMs, reading))?.trim() ?? "";
  // healthchecks.io responds with 200 even if it ignores the ping.
  const advice = { "OK (not found)": "Copy the check's ping URL again", "OK (rate limited)": "Wait for a minute" };
  const [, step] = Object.entries(advice).find(([body]) => body === text) ?? [];
  if (step) throw new DeliveryRejected(`${new URL(url).host} ignored the heartbeat, and responded "${text}". ${step}`);
}

/** Returns a 2xx response, whose body is unread. */
async function sendRequest(
  { clock, httpClient }: Pick<DeliveryContext, "clock" | "httpClient">,
  url: string,
  init: RequestInit,
): Promise<Response> {
  const { host } = new URL(url);
  // A POST is retried only if the target did not process it, to avoid duplicate alerts. The `stream` option makes
  // `fetch` return without waiting for the body, because a 2xx status already confirms delivery.
  const retry = init.method === "GET" ? "always" : "unprocessed";
  const limits = { totalMs: deliveryTimeoutMs, attempts: 3, maxBytes: 1 << 20, stream: true, retry } as const;
  const response = await httpClient.fetch(url, { ...init, isExternal: true, limits }).catch((error: unknown) => {
    // Only these two errors are safe to pass on. The message of any other error may contain the whole URL.
    if (error instanceof OutboundError || error instanceof ResponseTooLarge) throw error;
    throw new Error(`${host} does not respond`);
  });
  const { ok, status, headers } = response;
  if (ok) return response;
  const location = headers.get("location");
  if (status < 400 && location !== null && URL.canParse(location, url))
    throw new DeliveryRejected(
      `${host} redirects to a URL at ${new URL(location, url).origin} (HTTP status ${status}): put the final URL in alerts.yaml`,
    );
  const text = truncate((await response.text()).trim(), 200);
  throw new DeliveryRejected(
    `${host} responded with HTTP status ${status}: ${text}`,
    retryAfterMs(headers, clock.now()),
  );
}

type PostRequest = readonly [url: string, headers: Readonly<Record<string, string>>, body: unknown];

function ntfyRequest(
  { ntfy, token, user, password = "" }: NtfyTarget,
  { title, body, status, isHighSeverity }: AlertPayload,
): PostRequest {
  const { origin, pathname } = new URL(ntfy);
  const basicAuth = user === undefined ? undefined : `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}`;
  const authorization = token === undefined ? basicAuth : `Bearer ${token}`;
  const [priority, tag] =
    status === "firing" ? (isHighSeverity ? [5, "rotating_light"] : [3, "warning"]) : [2, "white_check_mark"];
  const payload = {
    topic: pathname.slice(1),
    title,
    message: truncateBytes(body, ntfyMaxBytes),
    priority,
    tags: [tag],
  };
  return [origin, authorization === undefined ? {} : { authorization }, payload];
}

function webhookRequest({ webhook, format, headers }: WebhookTarget, message: AlertPayload): PostRequest {
  const text = `${message.title}\n\n${message.body}`;
  if (format === "slack") return [webhook, headers, { text }];
  if (format === "discord") return [webhook, headers, { content: truncate(text, discordMaxLength) }];
  if (format === "teams") return [webhook, headers, teamsCard(message)];
  const { isHighSeverity: _, ...fields } = message;
  return [webhook, headers, { version: 1, ...fields, text }];
}

/**
 * Builds an Adaptive Card, the only payload that Microsoft Teams Workflows accept. It uses TextRun elements, because
 * Teams would interpret a TextBlock as Markdown.
 */
function teamsCard({ title, body }: AlertPayload): unknown {
  const lines = truncate(body, teamsMaxLength)
    .split("\n")
    .filter((line) => line !== "");
  const paragraph = (text: string, weight: string) => ({
    type: "RichTextBlock",
    inlines: [{ type: "TextRun", text, weight }],
  });
  const content = {
    type: "AdaptiveCard",
    $schema: "http://adaptivecards.io/schemas/adaptive-card.json",
    version: "1.4",
    body: [paragraph(title, "Bolder"), ...lines.map((line) => paragraph(line, "Default"))],
  };
  return { type: "message", attachments: [{ contentType: "application/vnd.microsoft.card.adaptive", content }] };
}
