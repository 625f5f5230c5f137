import { prefetchedPaths } from "./app/model/first_requests.ts";
import { sessionKeyHeader, sessionKeyStorageName } from "./app/model/session_key.ts";
import { strings } from "./app/strings.ts";

/**
 * An inline script that reloads the page if another script fails to load, for example after a network change. The page
 * would otherwise stay empty.
 */
const reloadScript = `addEventListener("error", ({ target }) => target === window || setTimeout(() => location.reload(), 1000), true)`;

/**
 * An inline script that sends the API requests of the overview page early, while the app's scripts are still
 * downloading. app/early_responses.ts hands the responses to the app.
 */
const prefetchScript = () => `globalThis.earlyRequests = new Map(${JSON.stringify(prefetchedPaths())}.map((path) => {
  const controller = new AbortController();
  const headers = { accept: "application/json", "${sessionKeyHeader}": localStorage.getItem("${sessionKeyStorageName}") ?? "" };
  const response = fetch(path, { headers, signal: controller.signal });
  response.catch(() => {});
  return [path, { response, controller }];
}))`;

/** An inline script that preloads the chunks if the URL names another page than the overview or the list of apps. */
const preloadScript = (chunkNames: readonly string[]) => `if (/^#\\/(?!apps$)./.test(location.hash))
  for (const name of ${JSON.stringify(chunkNames)})
    document.head.append(Object.assign(document.createElement("link"), { rel: "modulepreload", href: "/console/" + name }))`;

export interface PageOptions {
  /** The content security policy's nonce, which is unique for each response. */
  readonly nonce: string;
  /** The host of the OIDC issuer, or "" if there is none. */
  readonly issuerHost: string;
  /** Whether the request had a session cookie. If so, the page requests the cluster's data immediately. */
  readonly hasSession: boolean;
  /** The chunks that app.js imports. The browser preloads them while it downloads app.js. */
  readonly chunkNames: readonly string[];
  /** The chunks of app/views/pages.ts. */
  readonly otherPagesChunkNames: readonly string[];
  /** The stylesheet. It is inlined, so that the browser can paint before it has loaded anything else. */
  readonly style: string;
}

const favicon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24"><rect width="24" height="24" rx="5" fill="#1a62d6"/><path d="M4 16h16l-3 4H7zM11 14V3l8 11zM9 14H5l4-7z" fill="#fff"/></svg>`;

/** The placeholder layout that is displayed until the app has loaded. */
const placeholderLayout = `<header class="sidebar"><b class="brand">${strings.product}</b></header><main><p class="loading">${strings.home.checkingTitle}</p></main>`;

export const renderPage = ({
  nonce,
  issuerHost,
  hasSession,
  chunkNames,
  otherPagesChunkNames,
  style,
}: PageOptions) => `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="issuer" content="${encodeURIComponent(issuerHost)}">
<meta name="session" content="${hasSession}">
<title>Wherry</title>
<link rel="icon" href="data:image/svg+xml,${encodeURIComponent(favicon)}">
<script nonce="${nonce}">${reloadScript}</script>
<script type="module" src="/console/app.js" nonce="${nonce}"></script>
${chunkNames.map((chunkName) => `<link rel="modulepreload" href="/console/${chunkName}">`).join("\n")}
${hasSession ? `<script nonce="${nonce}">${preloadScript(otherPagesChunkNames)}</script>` : ""}
${hasSession ? `<script nonce="${nonce}">${prefetchScript()}</script>` : ""}
<style nonce="${nonce}">${style}</style>
</head>
<body>${hasSession ? placeholderLayout : ""}<noscript>The console needs JavaScript. In a terminal, \`wherry status\` and \`wherry get pods\` show the same information.</noscript></body>
</html>
`;

const contentSecurityPolicy = (nonce: string) =>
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
    "content-security-policy": contentSecurityPolicy(nonce),
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    // Always revalidate, so that the page matches the server after an upgrade.
    "cache-control": "no-cache",
  };
}
