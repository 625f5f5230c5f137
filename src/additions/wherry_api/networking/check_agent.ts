/** The User-Agent of the requests that check a domain. It has its own file, because the proxy must not load zod. */
export const checkUserAgent = "wherry-check";
