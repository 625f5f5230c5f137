/** The console's static files, by name under /console/: "app.js", "app.css", and the chunks that load on demand. */
export type AppFiles = Readonly<Record<string, string>>;

/**
 * The bundled files. The build replaces this value. When Wherry runs from source, it stays undefined and the files are
 * bundled on the first request.
 */
export const builtApp: AppFiles | undefined = undefined;
