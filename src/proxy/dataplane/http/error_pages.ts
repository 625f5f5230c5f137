import type { Headers } from "./messages/head.ts";

/** A response that the ingress proxy generates itself. */
export interface LocalResponse {
  readonly status: number;
  readonly headers: Headers;
  /** Text is sent as UTF-8. */
  readonly body: string | Uint8Array;
}

/** The texts that visitors see in their browser: what happened, and what they can do. */
const explanations: Readonly<Record<number, readonly [title: string, text: string]>> = {
  400: ["Bad request", "The server cannot read this request. Deleting this site's cookies may help."],
  401: ["Sign-in required", "You must sign in to see this page."],
  403: ["Access denied", "You are not allowed to see this page."],
  404: ["Page not found", "There is no page at this address. Check the spelling."],
  408: ["Request timeout", "The request took too long to arrive. Please try again."],
  413: ["Upload too large", "What you sent is larger than this site accepts."],
  414: ["Address too long", "The address is longer than this site accepts."],
  421: ["Misdirected request", "This connection cannot be used for this site. Please reload the page."],
  429: ["Too many requests", "You have sent too many requests. Please try again in a moment."],
  431: ["Headers too large", "The browser sent more than the server accepts. Deleting this site's cookies may help."],
  500: ["Server error", "This site is not set up correctly. Please contact its administrator."],
  501: ["Not supported", "The server does not support this request."],
  502: ["Bad gateway", "The application behind this site did not respond correctly. Please try again in a moment."],
  503: ["Service unavailable", "The application behind this site is not available. Please try again in a minute."],
  504: ["Gateway timeout", "The application behind this site took too long to respond. Please try again in a moment."],
};

const pages = new Map<number, LocalResponse>();

/** A short HTML page for visitors. */
export function errorPage(status: number): LocalResponse {
  const cached = pages.get(status);
  if (cached !== undefined) return cached;
  const [title, text] = explanations[status] ?? ["Error", "The server cannot complete this request."];
  const body = `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>${title}</title>
<style>body{font:18px/1.5 system-ui,sans-serif;max-width:32em;margin:15vh auto;padding:0 1em;color:#234}small{color:#678}</style>
<h1>${title}</h1><p>${text}</p><small>${status}</small></html>
`;
  const page: LocalResponse = {
    status,
    headers: ["content-type", "text/html; charset=utf-8", "cache-control", "no-store"],
    body,
  };
  pages.set(status, page);
  return page;
}

export const retryLaterPage: LocalResponse = {
  ...errorPage(503),
  headers: [...errorPage(503).headers, "retry-after", "5"],
};
