import { describe, expect, test } from "bun:test";
import { BadMessage, chunkedBody, parseRequestHead, parseResponseHead, untilClose } from "./head.ts";

const parseRequest = (...lines: string[]) => parseRequestHead(`${lines.join("\r\n")}\r\n\r\n`);
const parseGet = (...lines: string[]) => parseRequest("GET / HTTP/1.1", "Host: a", ...lines);

function statusOf(parse: () => unknown): number {
  try {
    parse();
  } catch (error) {
    if (error instanceof BadMessage) return error.status;
    throw error;
  }
  return 200;
}

describe("a request head", () => {
  test("is parsed with lower-case names and without hop-by-hop headers", () => {
    const head = parseRequest(
      "POST /a?b=c HTTP/1.1",
      "Host: Shop.Example:8080",
      "User-Agent:  x y  ",
      "Connection: keep-alive, X-Mine",
      "X-Mine: 1",
      "Keep-Alive: 5",
      "Proxy: http://evil",
      "Content-Length: 12",
    );
    expect(head).toMatchObject({
      method: "POST",
      target: "/a?b=c",
      host: "shop.example",
      authority: "Shop.Example:8080",
      headers: ["user-agent", "x y"],
      length: 12,
      isKeepAlive: true,
    });
  });

  test("takes the host from an absolute-form target, and normalises it", () => {
    expect(parseRequest("GET http://b.example/x HTTP/1.1", "Host: a")).toMatchObject({
      host: "b.example",
      target: "/x",
    });
    expect(parseRequest("GET http://b.example?x HTTP/1.1", "Host: a").target).toBe("/?x");
    expect(parseRequest("GET / HTTP/1.1", "Host: a.").host).toBe("a");
    expect(parseRequest("GET / HTTP/1.1", "Host: [::1]:80").host).toBe("[::1]");
  });

  test.each([
    ["two lengths", ["Content-Length: 1", "Content-Length: 1"]],
    ["a length that is a list", ["Content-Length: 1, 1"]],
    ["a length with a sign", ["Content-Length: +1"]],
    ["a hexadecimal length", ["Content-Length: 0x1"]],
    ["an empty length", ["Content-Length:"]],
    ["both Content-Length and chunked encoding", ["Content-Length: 1", "Transfer-Encoding: chunked"]],
    ["a space before the colon", ["Content-Length : 1"]],
    ["a folded line", ["X: 1", " 2"]],
    ["a bare LF", ["X: 1\nTransfer-Encoding: chunked"]],
    ["a bare CR", ["X: 1\rTransfer-Encoding: chunked"]],
    ["a NUL", ["X: \0"]],
    ["a name in brackets", ["(X): 1"]],
    ["no name", [": 1"]],
    ["no colon", ["X"]],
    ["a second Host", ["Host: b"]],
  ])("with %s is rejected", (_, lines) => {
    expect(statusOf(() => parseGet(...lines))).toBe(400);
  });

  test.each([
    ["GET / HTTP/1.1", 400],
    ["GET  / HTTP/1.1\r\nHost: a", 400],
    ["GET / HTTP/2.0\r\nHost: a", 400],
    ["GET /a b HTTP/1.1\r\nHost: a", 400],
    ["GET a HTTP/1.1\r\nHost: a", 400],
    ["CONNECT a:443 HTTP/1.1\r\nHost: a", 400],
    ["GET / HTTP/1.1\r\nHost: a/b", 400],
    ["GET / HTTP/1.1\r\nHost: a@b", 400],
    ["POST / HTTP/1.0\r\nTransfer-Encoding: chunked", 400],
    ["POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked", 501],
    ["POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: xchunked", 501],
    ["POST / HTTP/1.1\r\nHost: a\r\nExpect: tea", 417],
    [`GET / HTTP/1.1\r\nHost: a${"\r\nX: 1".repeat(257)}`, 431],
  ])("%j gets status %d", (text, status) => {
    expect(statusOf(() => parseRequest(text))).toBe(status);
  });

  test("determines keep-alive and the upgrade protocol", () => {
    expect(parseGet("Connection: close").isKeepAlive).toBe(false);
    expect(parseRequest("GET / HTTP/1.0").isKeepAlive).toBe(false);
    expect(parseRequest("GET / HTTP/1.0", "Connection: Keep-Alive").isKeepAlive).toBe(true);
    expect(parseGet("Connection: Upgrade", "Upgrade: websocket").upgrade).toBe("websocket");
    expect(parseGet("Upgrade: websocket").upgrade).toBeUndefined();
    expect(parseGet("Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AA")).toMatchObject({
      upgrade: undefined,
      headers: [],
    });
  });
});

describe("a response head", () => {
  const parseResponse = (method: string, ...lines: string[]) =>
    parseResponseHead(`${lines.join("\r\n")}\r\n\r\n`, method);

  test("determines the body length", () => {
    expect(parseResponse("GET", "HTTP/1.1 200 OK", "Content-Length: 5").length).toBe(5);
    expect(parseResponse("GET", "HTTP/1.1 200", "Transfer-Encoding: chunked").length).toBe(chunkedBody);
    expect(parseResponse("GET", "HTTP/1.1 200 OK")).toMatchObject({ length: untilClose, isKeepAlive: false });
    expect(parseResponse("GET", "HTTP/1.1 204 No Content").length).toBe(0);
    expect(parseResponse("HEAD", "HTTP/1.1 200 OK", "Content-Length: 5")).toMatchObject({
      length: 0,
      headers: ["content-length", "5"],
    });
    // Sending both Content-Length and Transfer-Encoding is invalid. The parser accepts it, as other proxies do, but the
    // connection is not reused.
    expect(parseResponse("GET", "HTTP/1.1 200 OK", "Content-Length: 5", "Transfer-Encoding: chunked")).toMatchObject({
      length: chunkedBody,
      isKeepAlive: false,
    });
  });
});
