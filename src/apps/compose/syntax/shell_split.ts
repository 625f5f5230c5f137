/** Splits a command into arguments as a shell would. Nothing is expanded, because no shell runs the command. */
export function shellSplit(text: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  let quote = "";
  for (let at = 0; at < text.length; at++) {
    const character = text[at] ?? "";
    if (quote === "'" && character !== "'") word += character;
    else if (quote !== "" && character === quote) quote = "";
    else if (character === "\\" && (quote === "" || /["\\$`\n]/.test(text[at + 1] ?? ""))) {
      at++;
      if (text[at] !== "\n") word = (word ?? "") + (text[at] ?? "");
    } else if (quote !== "") word += character;
    else if (character === "'" || character === '"') {
      quote = character;
      word ??= "";
    } else if (/\s/.test(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else word = (word ?? "") + character;
  }
  return word === undefined ? words : [...words, word];
}
