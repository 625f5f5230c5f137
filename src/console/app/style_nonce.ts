/**
 * Adds the page's CSP nonce to every style element that a script creates. The terminal emulator creates such elements,
 * and the content security policy would block them without the nonce. This is safe because the console never creates
 * elements from untrusted markup.
 */
export function addStyleNonces(): void {
  const nonce = document.querySelector<HTMLScriptElement>("script[nonce]")?.nonce ?? "";
  const create = document.createElement.bind(document);
  document.createElement = (name: string, options?: ElementCreationOptions) => {
    const element = create(name, options);
    if (name === "style") element.nonce = nonce;
    return element;
  };
}
