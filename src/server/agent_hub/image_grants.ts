/** The images that agents may download from this server for a while, although none of their pods uses them. */
export class ImageGrants {
  readonly #grants = new Set<{ readonly nodeName: string; readonly images: readonly string[] }>();

  /** Lets the node download the images until `work` settles. */
  async during<T>(nodeName: string, images: readonly string[], work: () => Promise<T>): Promise<T> {
    const grant = { nodeName, images };
    this.#grants.add(grant);
    try {
      return await work();
    } finally {
      this.#grants.delete(grant);
    }
  }

  allows(nodeName: string, image: string): boolean {
    return [...this.#grants].some((grant) => grant.nodeName === nodeName && grant.images.includes(image));
  }
}
