import { afterAll, expect, test } from "bun:test";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { realClock } from "../../env/real/clock.ts";
import { realHttpClient } from "../../env/real/http/client.ts";
import { type AlertPayload, deliver, sendHeartbeat } from "./deliver.ts";
import type { WebhookTarget } from "./settings.ts";

const received: { readonly request: string; readonly body: string }[] = [];
const requestsTo = (path: string) => received.filter(({ request }) => request.endsWith(` ${path}`));

const server = createServer(async (request, response) => {
  const { method, url = "" } = request;
  let body = "";
  for await (const chunk of request) body += chunk;
  received.push({ request: `${method} ${url}`, body });
  const [, redirectStatus] = /^\/(30\d)$/.exec(url) ?? [];
  if (redirectStatus !== undefined)
    response.writeHead(Number(redirectStatus), { location: `/after-${redirectStatus}` }).end();
  else if (url === "/no-body") response.writeHead(200, { "content-length": 10 }).flushHeaders();
  else if (url.startsWith("/says/")) response.end(decodeURIComponent(url.slice("/says/".length)));
  else if (url === "/busy") response.writeHead(requestsTo(url).length === 1 ? 429 : 204).end();
  else response.writeHead(url === "/broken" ? 500 : 200).end();
});
await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
afterAll(() => {
  server.closeAllConnections();
  server.close();
});

const message: AlertPayload = {
  cluster: "c",
  status: "test",
  isHighSeverity: false,
  title: "Title",
  body: "one\n\ntwo",
  alerts: [],
};

const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
const context = { clock: realClock, httpClient: realHttpClient, mailer: { send: async () => undefined } };

const send = (path: string, format: WebhookTarget["format"] = "slack") =>
  deliver({ webhook: origin + path, format, headers: {} }, message, context);

test("a heartbeat fails if the monitor says that it has ignored it", async () => {
  for (const body of ["OK", "", '{"ok":true}']) await sendHeartbeat(`${origin}/says/${body}`, context);
  for (const body of ["OK (not found)", "OK (rate limited)\n"])
    await expect(sendHeartbeat(`${origin}/says/${encodeURIComponent(body)}`, context)).rejects.toThrow(body.trim());
});

test.each(["a", "я", "漢", "😀"])("a long message of %s is cut to ntfy's limit, between characters", async (letter) => {
  await deliver({ ntfy: `${origin}/topic` }, { ...message, body: `x${letter.repeat(5000)}` }, context);
  const sent: string = JSON.parse(requestsTo("/").at(-1)?.body ?? "").message;
  expect(Buffer.byteLength(sent)).toBeWithin(3000, 4096);
  expect(sent).toMatch(new RegExp(`^x(${letter})+\\.{3}$`, "u"));
});

test.each([301, 302, 303])(
  "a %d redirect is a failure, because following it would drop the message",
  async (status) => {
    await expect(send(`/${status}`)).rejects.toThrow(`(HTTP status ${status}): put the final URL in alerts.yaml`);
    expect(requestsTo(`/after-${status}`)).toEqual([]);
  },
);

test.each([307, 308])("a %d redirect is followed, and the message is sent again", async (status) => {
  await send(`/${status}`);
  expect(requestsTo(`/after-${status}`)).toEqual([
    { request: `POST /after-${status}`, body: '{"text":"Title\\n\\none\\n\\ntwo"}' },
  ]);
});

test("a 200 response counts as delivered even if its body never arrives", async () => {
  await send("/no-body");
  expect(requestsTo("/no-body")).toHaveLength(1);
});

test("a message is resent after a 429, but not after a 500", async () => {
  await send("/busy");
  await expect(send("/broken")).rejects.toThrow("HTTP status 500");
  expect([requestsTo("/busy").length, requestsTo("/broken").length]).toEqual([2, 1]);
});

test("a Microsoft Teams webhook receives an Adaptive Card", async () => {
  await send("/teams", "teams");
  const body = ["Title", "one", "two"].map((text) => ({ inlines: [{ text }] }));
  expect(JSON.parse(requestsTo("/teams")[0]?.body ?? "")).toMatchObject({
    type: "message",
    attachments: [{ contentType: "application/vnd.microsoft.card.adaptive", content: { type: "AdaptiveCard", body } }],
  });
});
