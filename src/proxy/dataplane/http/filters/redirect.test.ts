import { expect, test } from "bun:test";
import type { ClientRequest } from "../interfaces.ts";
import type { Match } from "../routing/route_table.ts";
import { mayHaveUsedHttps, mayLoop, redirectResponse } from "./redirect.ts";

test.each<[Record<string, string>, boolean]>([
  [{ referer: "https://a.test/" }, false],
  [{ "x-forwarded-proto": "https" }, true],
  [{ "x-forwarded-proto": "http", "x-forwarded-for": "192.0.2.1" }, false],
  [{ "x-forwarded-proto": "http", "cf-visitor": '{"scheme":"https"}' }, true],
  [{ forwarded: "for=192.0.2.1;proto=https" }, true],
  [{ forwarded: "for=192.0.2.1;proto=http" }, false],
  [{ via: "1.1 edge.test (CloudFront)" }, true],
])("with the headers %j, the visitor may have used HTTPS: %p", (headers, expected) => {
  expect(mayHaveUsedHttps(Object.entries(headers).flat())).toBe(expected);
});

test.each(["/console/", "/console/?a=1"])(
  "a redirect with a marker is not repeated for its own target: %s",
  (target) => {
    const redirect = { type: "redirect", scheme: "https", status: 308, marker: "again" } as const;
    const requestFor = (target: string) => ({ host: "a.test", target, headers: [] }) as unknown as ClientRequest;
    const listener = { port: 80, portText: "80", isSecure: false };
    const [, location = ""] = redirectResponse(redirect, requestFor(target), listener, {} as Match<unknown>).headers;
    const next = location.replace("https://a.test", "");
    expect(next).toStartWith(target);
    expect([target, next].map((one) => mayLoop(redirect, requestFor(one)))).toEqual([false, true]);
  },
);
