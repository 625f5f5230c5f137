/** The pages of `readPages`. The build fills this in; it is undefined when running from source. */
export const builtPages: Readonly<Record<string, string>> | undefined = undefined;
