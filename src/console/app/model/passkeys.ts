/** What the page and the server both know about passkeys. */

/** An item of `GET /console/passkeys`. */
export interface PasskeySummary {
  readonly id: string;
  readonly label: string;
  /** The only address of the console at which it works, such as "https://console.example.com". */
  readonly origin: string;
  readonly createdAt: string;
  readonly lastUsedAt?: string | undefined;
}

/** WebAuthn binds a passkey to a domain, so browsers allow none at an IP address. `hostname` is that of a URL. */
export const allowsPasskeys = (hostname: string): boolean => !/^(\[.*|[\d.]+)$/.test(hostname);

/** Earlier entries win, because a user agent also names the browsers and systems that it resembles. */
const browsers = {
  Edg: "Edge",
  Firefox: "Firefox",
  FxiOS: "Firefox",
  Chrome: "Chrome",
  CriOS: "Chrome",
  Safari: "Safari",
};
const systems = { iPhone: "iPhone", iPad: "iPad", Android: "Android", Windows: "Windows", Mac: "Mac", Linux: "Linux" };

/** Names where a passkey was added, as in "Safari on iPhone", so that its owner can recognise it later. */
export function deviceLabel(userAgent: string): string {
  const find = (names: Record<string, string>) => Object.entries(names).find(([mark]) => userAgent.includes(mark))?.[1];
  return [find(browsers) ?? "A browser", find(systems)].filter((part) => part !== undefined).join(" on ");
}
