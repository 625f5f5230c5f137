/** Reads S3's responses, which use a small part of XML: elements with text, and no CDATA. */

const namedEntities: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

/** The raw content of every element called `name`. */
export function elementContents(xml: string, name: string): string[] {
  const pattern = new RegExp(`<${name}(?:\\s[^>]*)?>(.*?)</${name}>`, "gs");
  return [...xml.matchAll(pattern)].map(([, content = ""]) => content);
}

/** The text of the first element called `name`, with entities and character references decoded; "" if there is none. */
export function firstElementText(xml: string, name: string): string {
  const [content = ""] = elementContents(xml, name);
  return content.replace(
    /&(?:#x([\da-f]+)|#(\d+)|(\w+));/gi,
    (match, hex?: string, decimal?: string, entity?: string) => {
      if (entity !== undefined) return Object.hasOwn(namedEntities, entity) ? (namedEntities[entity] ?? match) : match;
      const code = hex === undefined ? Number(decimal) : Number.parseInt(hex, 16);
      return code <= 0x10ffff ? String.fromCodePoint(code) : match;
    },
  );
}

export const escapeXml = (text: string) => text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);
