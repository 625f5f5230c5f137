import { InvalidArgumentError } from "@commander-js/extra-typings";

export function parseReleaseNumber(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError("It must be the number of a release.");
  return Number(text);
}
