import { type HeaderList, oversizedHeaders } from "../../../../protocols/http2/connection.ts";
import { readRequestHead } from "../../../../protocols/http2/request_head.ts";
import type { ClientRequest } from "../interfaces.ts";
import {
  areValidHttp2Fields,
  hostOf,
  isValidMethod,
  isValidTarget,
  maxFieldCount,
  parseContentLength,
  trimmedValue,
} from "./fields.ts";
import { chunkedBody } from "./head.ts";

/**
 * One of:
 * - a valid request
 * - "malformed", if the stream must be reset (RFC 9113, 8.1.1)
 * - an HTTP error status, if the request is well-formed but must be rejected
 */
export type Http2RequestResult = ClientRequest | "malformed" | 400 | 431;

/** Parses an HTTP/2 request. Accepts only requests that can be forwarded over HTTP/1.1 with the same meaning. */
export function readHttp2Request(list: HeaderList, endsStream: boolean): Http2RequestResult {
  if (list === oversizedHeaders) return 431;
  const head = readRequestHead(list);
  if (head === undefined || !isValidMethod(head.method) || !areValidHttp2Fields(list, head.firstRegularIndex))
    return "malformed";
  const headers: string[] = [];
  let authority = head.authority;
  let cookie = "";
  let length: number | undefined;
  let expectsContinue = false;
  for (let at = head.firstRegularIndex; at < list.length; at += 2) {
    const name = list[at] ?? "";
    const value = trimmedValue(list[at + 1] ?? "");
    switch (name) {
      case "host":
        authority ??= value;
        if (authority.toLowerCase() !== value.toLowerCase()) return "malformed";
        break;
      // Cookies may be split across several fields (RFC 9113, 8.2.3).
      case "cookie":
        cookie += cookie === "" ? value : `; ${value}`;
        break;
      case "content-length":
        if (length !== undefined) return "malformed";
        length = parseContentLength(value);
        if (length === undefined || (endsStream && length > 0)) return "malformed";
        break;
      case "expect":
        expectsContinue = true;
        break;
      case "te":
      case "proxy":
        break;
      default:
        headers.push(name, value);
    }
  }
  if (cookie !== "") headers.push("cookie", trimmedValue(cookie));
  if (headers.length > maxFieldCount * 2) return 431;
  const host = authority ? hostOf(authority) : undefined;
  if (authority === undefined || host === undefined) return 400;
  if (head.method === "CONNECT" || !isValidTarget(head.method, head.path)) return 400;
  return {
    method: head.method,
    target: head.path,
    host,
    authority,
    headers,
    length: endsStream ? 0 : (length ?? chunkedBody),
    upgrade: undefined,
    expectsContinue: expectsContinue && !endsStream,
  };
}
