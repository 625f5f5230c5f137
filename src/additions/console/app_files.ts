/** The console's static files, by name under /console/: "app.js", "app.css", and the chunks that load on demand. */
export type AppFiles = Readonly<Record<string, string>>;

/**
 * The bundled files. The build script replaces `undefined` with their contents. When Wherry runs from source, the files
 * are bundled on the first request instead.
 */
export const builtApp: AppFiles | undefined = undefined;
