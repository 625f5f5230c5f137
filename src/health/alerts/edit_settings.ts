import { isMap, parseDocument, YAMLSeq } from "yaml";
import type { AlertChanges } from "../../wherry_api/cluster/alerts.ts";

/** The chat services reject Wherry's own JSON. */
function webhookOf(url: string): object {
  const host = URL.parse(url)?.hostname ?? "";
  if (host === "hooks.slack.com") return { webhook: url, format: "slack" };
  return /^discord(app)?\.com$/.test(host) ? { webhook: url, format: "discord" } : { webhook: url };
}

/**
 * Applies flags to the text of a valid alerts.yaml. A flag replaces the receivers of its kind. A receiver whose URL is
 * unchanged keeps its credentials, and all other settings and comments stay.
 */
export function editAlertSettings(text: string, { ntfy, webhook, heartbeat, name }: AlertChanges): string {
  const document = parseDocument(text.replaceAll(/\r\n?/g, "\n"));
  const replaceReceivers = (kind: string, urls: readonly string[], receiverOf: (url: string) => object) => {
    const found = document.get("to");
    const to = found instanceof YAMLSeq ? found : new YAMLSeq();
    const urlOf = (item: unknown) => (isMap(item) ? item.get(kind) : undefined);
    const receivers = [...new Set(urls)].map((url) => to.items.find((item) => urlOf(item) === url) ?? receiverOf(url));
    to.items = [...to.items.filter((item) => urlOf(item) === undefined), ...receivers];
    document.set("to", to);
  };
  if (name !== undefined) document.set("name", name);
  if (ntfy !== undefined) replaceReceivers("ntfy", ntfy, (url) => ({ ntfy: url }));
  if (webhook !== undefined) replaceReceivers("webhook", webhook, webhookOf);
  if (heartbeat !== undefined)
    for (const key of document.has("alive") ? ["alive", "heartbeat"].filter((one) => document.has(one)) : ["heartbeat"])
      document.setIn([key, "url"], heartbeat);
  return document.toString();
}
