import { strings } from "./app/strings.ts";

/**
 * Reloads the page if a script fails to load, for example after a network change. The page would stay empty otherwise.
 */
const reloader = `addEventListener("error", ({ target }) => target === window || setTimeout(() => location.reload(), 1000), true)`;

export interface PageOptions {
  /** Another one for each. */
  readonly nonce: string;
  /** Where people may sign in; "": nowhere. */
  readonly issuerHost: string;
  /** The request had a session: the page asks for the cluster at once, a round trip earlier. */
  readonly hasSession: boolean;
  /** What app.js imports, so that it is loaded beside it and not after it. */
  readonly parts: readonly string[];
  /** Part of the page, which so is drawn before anything else is loaded. */
  readonly style: string;
}

/** Displayed until the app has loaded. */
const frame = `<header class="sidebar"><b class="brand">${strings.product}</b></header><main><p class="loading">${strings.home.wait}</p></main>`;

/** What a browser gets before the application. */
export const page = ({ nonce, issuerHost, hasSession, parts, style }: PageOptions) => `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="issuer" content="${encodeURIComponent(issuerHost)}">
<meta name="session" content="${hasSession}">
<title>Wherry</title>
<link rel="icon" href="data:,">
<script nonce="${nonce}">${reloader}</script>
<script type="module" src="/console/app.js" nonce="${nonce}"></script>
${parts.map((part) => `<link rel="modulepreload" href="/console/${part}">`).join("\n")}
<style nonce="${nonce}">${style}</style>
</head>
<body>${hasSession ? frame : ""}<noscript>The console needs JavaScript. In a terminal, \`wherry status\` and \`wherry get pods\` show the same information.</noscript></body>
</html>
`;

const policy = (nonce: string) =>
  [
    "default-src 'none'",
    `script-src 'self' 'nonce-${nonce}'`,
    `style-src 'self' 'nonce-${nonce}'`,
    "connect-src 'self'",
    "img-src 'self' data:",
    "form-action 'self'",
    "base-uri 'none'",
    "frame-ancestors 'none'",
  ].join("; ");

export function pageHeaders(type: string, nonce = "none"): Readonly<Record<string, string>> {
  return {
    "content-type": type,
    "content-security-policy": policy(nonce),
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    // After an upgrade the page has to fit the server.
    "cache-control": "no-cache",
  };
}
