/** Reads the server name (RFC 6066) from a TLS ClientHello without taking part in the handshake. Does no I/O. */
import { Buffer } from "node:buffer";

const handshakeRecordType = 22;
const clientHelloMessageType = 1;
const serverNameExtensionType = 0;
const recordHeaderBytes = 5;
/**
 * The maximum total size of the ClientHello's records. A real ClientHello is about 2 KiB with post-quantum key shares.
 */
const maxBytes = 32 << 10;
/** The maximum number of records. It bounds the work for a client that sends one byte per record. */
const maxRecords = 64;

/**
 * Parses a ClientHello, which may span several records. `serverName` is in lower case, or "" if the client sent none.
 */
export function parseClientHello(bytes: Buffer): { readonly serverName: string } | "incomplete" | "invalid" {
  const fragments: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    if (bytes[at] !== handshakeRecordType || fragments.length === maxRecords) return "invalid";
    if (at + recordHeaderBytes > bytes.length) break;
    const end = at + recordHeaderBytes + bytes.readUInt16BE(at + 3);
    if (end > maxBytes) return "invalid";
    if (end > bytes.length) break;
    fragments.push(bytes.subarray(at + recordHeaderBytes, end));
    at = end;
    const message = Buffer.concat(fragments);
    if (message.length < 4) continue;
    if (message[0] !== clientHelloMessageType) return "invalid";
    const length = 4 + message.readUIntBE(1, 3);
    if (message.length >= length) return serverNameIn(message.subarray(4, length));
  }
  return "incomplete";
}

/** Reads a TLS vector with a length prefix of `prefixBytes` bytes. Returns its content and the bytes that follow it. */
function readVector(
  bytes: Buffer | undefined,
  prefixBytes: 1 | 2,
): { readonly content: Buffer; readonly rest: Buffer } | undefined {
  if (bytes === undefined || bytes.length < prefixBytes) return undefined;
  const end = prefixBytes + bytes.readUIntBE(0, prefixBytes);
  return end > bytes.length ? undefined : { content: bytes.subarray(prefixBytes, end), rest: bytes.subarray(end) };
}

function serverNameIn(hello: Buffer): { readonly serverName: string } | "invalid" {
  // Skip to the extensions. They follow the version and random value (34 bytes) and three vectors: the session ID, the
  // cipher suites and the compression methods.
  const extensionsBlock = readVector(readVector(readVector(hello.subarray(34), 1)?.rest, 2)?.rest, 1)?.rest;
  let extensions = extensionsBlock?.length === 0 ? extensionsBlock : readVector(extensionsBlock, 2)?.content;
  while (extensions !== undefined && extensions.length > 0) {
    const extension = readVector(extensions.subarray(2), 2);
    if (extension !== undefined && extensions.readUInt16BE(0) === serverNameExtensionType) {
      const names = readVector(extension.content, 2)?.content;
      const name = names?.[0] === 0 ? readVector(names.subarray(1), 2)?.content : undefined;
      return name === undefined ? "invalid" : { serverName: name.toString("latin1").toLowerCase() };
    }
    extensions = extension?.rest;
  }
  return extensions === undefined ? "invalid" : { serverName: "" };
}
