/**
 * Reads and writes PEM (RFC 7468). Like Go's encoding/pem, the reader skips malformed blocks and any text between
 * blocks.
 */

export interface PemBlock {
  /** For example, "CERTIFICATE". */
  readonly type: string;
  readonly hasHeaders: boolean;
  /** The block's content in base64. Whitespace is removed, so that equal contents give equal strings. */
  readonly base64: string;
}

export function readPem(text: string): PemBlock[] {
  const blocks: PemBlock[] = [];
  let currentBlock: { readonly type: string; hasHeaders: boolean; base64: string } | undefined;
  for (const line of text.split("\n").map((each) => each.trimEnd())) {
    const type = /^-----BEGIN (.*)-----$/.exec(line)?.[1];
    if (type !== undefined) currentBlock = { type, hasHeaders: false, base64: "" };
    else if (currentBlock === undefined) continue;
    else if (line.startsWith("-----END ")) {
      if (line === `-----END ${currentBlock.type}-----` && isBase64(currentBlock.base64)) blocks.push(currentBlock);
      currentBlock = undefined;
    } else if (currentBlock.base64 === "" && line.includes(":")) currentBlock.hasHeaders = true;
    else currentBlock.base64 += line.replace(/[ \t]/g, "");
  }
  return blocks;
}

const isBase64 = (text: string): boolean => text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);

export function writePem({ type, base64 }: Pick<PemBlock, "type" | "base64">): string {
  return [`-----BEGIN ${type}-----`, ...(base64.match(/.{1,64}/g) ?? []), `-----END ${type}-----`, ""].join("\n");
}
