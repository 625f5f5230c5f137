/** The seeds that a variable lists as A..B. Undefined if it is not set. */
export function seedsFromEnvironment(variable: string): number[] | undefined {
  const text = process.env[variable];
  if (text === undefined) return undefined;
  const [first, last] = /^(\d+)\.\.(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (first === undefined || last === undefined || last < first)
    throw new Error(`${variable} is "${text}": use a range of seeds, such as 1..10`);
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}
