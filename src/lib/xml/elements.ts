import { parseXml, XmlElement } from "@rgrove/parse-xml";

export type { XmlElement };

const maxDepth = 100;

/** Returns the root element, or throws. Entities that XML does not define, such as &oslash; in a POM, stay as text. */
export function parseXmlRoot(text: string): XmlElement {
  const tooDeep = new Error(`it is nested more than ${maxDepth} levels deep`);
  let root: XmlElement | null;
  try {
    root = parseXml(text.trim(), { ignoreUndefinedEntities: true }).root;
  } catch (error) {
    // The parser is recursive.
    throw error instanceof RangeError ? tooDeep : error;
  }
  if (root === null) throw new Error("it has no element");
  if (isDeeperThan(root, maxDepth)) throw tooDeep;
  return root;
}

const isDeeperThan = (element: XmlElement, levels: number): boolean =>
  levels === 0 || childElements(element).some((child) => isDeeperThan(child, levels - 1));

export const childElements = ({ children }: XmlElement): XmlElement[] =>
  children.filter((child) => child instanceof XmlElement);

/** Returns the outermost elements called `name` below `parent`, at any depth, in the document's order. */
export const elementsNamed = (parent: XmlElement, name: string): XmlElement[] =>
  childElements(parent).flatMap((child) => (child.name === name ? child : elementsNamed(child, name)));

/** Returns "" if there is no such element. */
export const firstText = (parent: XmlElement | undefined, name: string): string =>
  (parent && elementsNamed(parent, name)[0]?.text) ?? "";

export const escapeXml = (text: string): string =>
  text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);
