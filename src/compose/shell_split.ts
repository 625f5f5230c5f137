/** Splits a command into arguments as a shell would. Nothing is expanded, because no shell runs the command. */
export function shellSplit(text: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  let quote = "";
  for (let at = 0; at < text.length; at++) {
    const sign = text[at] ?? "";
    if (quote === "'" && sign !== "'") word += sign;
    else if (quote !== "" && sign === quote) quote = "";
    else if (sign === "\\" && (quote === "" || /["\\$`\n]/.test(text[at + 1] ?? ""))) {
      at++;
      if (text[at] !== "\n") word = (word ?? "") + (text[at] ?? "");
    } else if (quote !== "") word += sign;
    else if (sign === "'" || sign === '"') {
      quote = sign;
      word ??= "";
    } else if (/\s/.test(sign)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else word = (word ?? "") + sign;
  }
  return word === undefined ? words : [...words, word];
}
