import { Buffer } from "node:buffer";

/** The grpc-message header, which holds a call's status message (grpc/doc/PROTOCOL-HTTP2.md, "Responses"). */

/** The maximum length of an encoded message. Longer messages are truncated to fit clients' header size limits. */
const maxMessageBytes = 4096;

/** Percent-encodes a message as UTF-8. Printable ASCII characters are left as they are, except for "%". */
export function encodeMessage(message: string): string {
  if (message.length <= maxMessageBytes && /^[ -$&-~]*$/.test(message)) return message;
  let text = "";
  for (const byte of Buffer.from(message)) {
    if (text.length >= maxMessageBytes) break;
    text +=
      byte >= 0x20 && byte <= 0x7e && byte !== 0x25
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  }
  return text;
}

/** Decodes a percent-encoded message. Never throws: invalid escapes are left unchanged. */
export function decodeMessage(text: string): string {
  if (!text.includes("%")) return text;
  const bytes: number[] = [];
  for (let at = 0; at < text.length; at++) {
    const hex = text[at] === "%" ? /^[0-9a-fA-F]{2}/.exec(text.slice(at + 1, at + 3)) : null;
    if (hex === null) bytes.push(text.charCodeAt(at) & 0xff);
    else {
      bytes.push(Number.parseInt(hex[0], 16));
      at += 2;
    }
  }
  return Buffer.from(bytes).toString("utf8");
}
