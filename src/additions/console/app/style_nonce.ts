/**
 * Adds the page's nonce to every style element that a script creates. The terminal creates such elements, and the
 * content security policy blocks them without the nonce. This is safe because untrusted markup never becomes an
 * element.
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
