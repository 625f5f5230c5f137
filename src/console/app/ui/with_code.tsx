/** Displays a sentence, with the parts between backticks as code. */
export function WithCode({ text }: { readonly text: string }) {
  return <>{text.split(/`([^`\n]+)`/).map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part))}</>;
}
